//! What all attempts of one write share, on any connection.

use crate::WriteId;
use crate::doubt::OpenCopies;
use crate::signing_window::SigningWindow;

/// What the attempts of a write have done so far.
#[derive(Debug)]
pub(crate) struct WriteState {
    pub copies: OpenCopies,
    pub signing_window: SigningWindow,
}

impl WriteState {
    /// The state before the first attempt of the write with this ID.
    pub fn new(id: WriteId) -> Self {
        Self { copies: OpenCopies::default(), signing_window: SigningWindow::new(id.issued_at) }
    }
}
