"""A Kubernetes cluster with real kubelets, whose machines are Linux namespaces."""
