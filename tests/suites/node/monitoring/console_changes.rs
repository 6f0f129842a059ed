//! Changes through the console: who may make them, and what the page then says.
