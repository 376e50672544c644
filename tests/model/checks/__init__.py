"""Comparisons of the cluster with the model, one module for each invariant. catalog.py lists the checks."""
