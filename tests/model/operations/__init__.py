"""What a user can do to a cluster, and its effect on the model. catalog.py lists the operations."""
