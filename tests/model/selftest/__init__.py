"""Tests of the generator, the reducer and the command line. They need no cluster."""
