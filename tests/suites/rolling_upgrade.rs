//! A secured cluster is upgraded node by node under load, with no failed write.
