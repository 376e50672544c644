"""The model-based test of two peered clusters."""
