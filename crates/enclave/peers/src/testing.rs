//! What the tests of this crate share.

/// Runs all tasks until none can continue.
pub async fn settle() {
    for _ in 0..200 {
        tokio::task::yield_now().await;
    }
}
