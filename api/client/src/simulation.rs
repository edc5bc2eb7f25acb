//! The learned weights and the digital twin of a pool.

use ballast_model::simulation::{
    Prediction, Recommendations, Scorecard, SimulationReport, SimulationRequest, TuneRequest,
};
use ballast_model::{Kind, PoolSpec, Resource};
use http::Method;

use crate::error::ClientError;
use crate::options::{WriteOptions, Written};
use crate::transport::{Client, Request};

impl Client {
    /// Stops or resumes the learning of a pool with the `adaptive` algorithm. Operators may do this.
    ///
    /// # Errors
    /// There is no such pool (`not_found`), it has another algorithm (`not_able`), or the call fails.
    pub async fn set_frozen(
        &self,
        pool: &str,
        frozen: bool,
        options: &WriteOptions,
    ) -> Result<Written<Resource<PoolSpec>>, ClientError> {
        let path = [Kind::Pool.plural(), pool, if frozen { "freeze" } else { "unfreeze" }];
        self.send(&Request::api(Method::POST, path).options(options)).await?.written()
    }

    /// Answers a what-if question about a pool. "Cannot tell" is an answer, not an error.
    ///
    /// # Errors
    /// There is no such pool (`not_found`), the question is invalid (`invalid`), or the call fails.
    pub async fn simulate(
        &self,
        pool: &str,
        request: &SimulationRequest,
    ) -> Result<SimulationReport, ClientError> {
        self.send(
            &Request::api(Method::POST, [Kind::Pool.plural(), pool, "simulate"]).json(request)?,
        )
        .await?
        .json()
    }

    /// Searches for better settings of a pool.
    ///
    /// # Errors
    /// There is no such pool (`not_found`), or the call fails.
    pub async fn recommend(&self, pool: &str) -> Result<Recommendations, ClientError> {
        self.send(&Request::api(Method::POST, [Kind::Pool.plural(), pool, "recommend"]))
            .await?
            .json()
    }

    /// Applies settings, which the node then confirms or rolls back. [`Self::predictions`] shows the outcome.
    ///
    /// # Errors
    /// The twin has no prediction for them, or a worse one (`not_able`), the pool has an unconfirmed change (`change_waits`), or the
    /// call fails.
    pub async fn tune(&self, pool: &str, request: &TuneRequest) -> Result<Prediction, ClientError> {
        self.send(
            &Request::api(Method::POST, [Kind::Pool.plural(), pool, "tune"])
                .json(request)?
                .with_note(),
        )
        .await?
        .json()
    }

    /// The past predictions for a pool, and their accuracy.
    ///
    /// # Errors
    /// There is no such pool (`not_found`), or the call fails.
    pub async fn predictions(&self, pool: &str) -> Result<Scorecard, ClientError> {
        self.send(&Request::api(Method::GET, [Kind::Pool.plural(), pool, "predictions"]))
            .await?
            .json()
    }
}
