"""A model-based test: random operations through the CLI, checked against an independent model by real traffic."""
