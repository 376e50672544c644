"""The process that runs in each namespace as an unprivileged server and client. traffic.py controls it."""
