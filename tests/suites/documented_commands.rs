//! The command blocks of the quick start and of the operator's guides run as they are printed.
