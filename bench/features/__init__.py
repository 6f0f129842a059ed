"""One benchmark of all features. `python -m bench.features --help` describes it."""
