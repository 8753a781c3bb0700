//! The purpose of a session: applications or governance.
//!
//! The client selects it with the server name (SNI, RFC 6066) of its connection. Each purpose has its own limits and
//! threads, so that application load does not keep members from voting. A session therefore serves only the paths of
//! its purpose.

use synod_types::GOVERNANCE_NAME;

use crate::http::error::Failure;

/// The purpose of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// `/app/`, and `/node/`.
    Applications,
    /// `/gov/`, and `/node/`.
    Governance,
}

impl Purpose {
    /// The purpose that this server name selects.
    pub fn of(server_name: Option<&str>) -> Self {
        match server_name {
            Some(GOVERNANCE_NAME) => Self::Governance,
            _ => Self::Applications,
        }
    }

    /// Checks that a session with this purpose serves the path.
    ///
    /// # Errors
    /// If the path belongs to the other purpose.
    pub fn check(self, target: &str) -> Result<(), Failure> {
        let (is_wrong, message, hint) = match self {
            Self::Applications => (
                target.starts_with("/gov/"),
                "governance requests need a governance connection",
                "connect with the server name governance.synod.internal",
            ),
            Self::Governance => (
                ["/app/", "/node/payloads/", "/node/changes"].iter().any(|path| target.starts_with(path)),
                "this connection serves governance only",
                "connect with a server name other than governance.synod.internal",
            ),
        };
        if is_wrong { Err(Failure::new(421, "MisdirectedRequest", message, hint)) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_serve_only_the_paths_of_their_purpose() {
        for (name, served, misdirected) in [
            (Some(GOVERNANCE_NAME), ["/gov/requests", "/node/status", "/other"], "/app/log/7"),
            (Some("localhost"), ["/app/log/7", "/node/status", "/other"], "/gov/requests"),
            (None, ["/app/log/7", "/node/tx/2.14", "/government"], "/gov/"),
        ] {
            let purpose = Purpose::of(name);
            assert!(served.iter().all(|target| purpose.check(target).is_ok()), "{name:?}");
            let failure = purpose.check(misdirected).unwrap_err();
            assert_eq!((failure.status, failure.code), (421, "MisdirectedRequest"));
            assert!(failure.hint.contains(GOVERNANCE_NAME), "{}", failure.hint);
        }
    }
}
