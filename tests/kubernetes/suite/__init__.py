"""Loads the cases and runs them in a lab."""
