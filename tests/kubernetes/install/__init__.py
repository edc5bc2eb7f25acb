"""Tests of the Compose example and the Helm chart."""
