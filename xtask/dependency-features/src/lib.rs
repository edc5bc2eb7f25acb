//! Has no code. Its manifest gives every program the same features of their shared dependencies.
