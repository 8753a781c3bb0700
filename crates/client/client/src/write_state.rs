//! What all attempts of one write share, on any connection.

use crate::doubt::OpenCopies;
use crate::signing_window::SigningWindow;

/// What the attempts of a write have done so far.
#[derive(Debug, Default)]
pub(crate) struct WriteState {
    pub copies: OpenCopies,
    pub signing_window: SigningWindow,
}
