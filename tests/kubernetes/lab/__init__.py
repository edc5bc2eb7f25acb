"""A Kubernetes control plane, simulated pods and a Ballast node in a private network namespace."""
