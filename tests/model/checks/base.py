"""The interface of a check."""


class Check:
    """One instance lives for one run. `differences` and `after_step` return or yield a line for each violation."""

    # Whether the driver repeats `differences` until the settle timeout. Otherwise the first difference is a violation.
    eventual = True
    # Seconds beyond the settle timeout, for a delay that the manual documents.
    extra_time = 0

    def __init__(self, cluster, model):
        self.cluster = cluster
        self.traffic = cluster.traffic
        self.model = model

    def differences(self):
        """Compares the cluster with the model at a `check` step. The checks before it in the catalog have passed."""
        return ()

    def after_step(self, subject, was_settled):
        """Runs right after every other step. `subject` is what the operation's `apply` returned."""
        return ()
