//! The environment of the bucket's process. It gets the variables of one cloud, and no others, because those may contain passphrases.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use super::url::Provider;

/// The variables that configure the access to one provider.
#[derive(Clone, PartialEq, Eq)]
pub struct Variables {
    provider: Provider,
    values: BTreeMap<String, String>,
}

impl Variables {
    /// The provider's share of the environment of this process.
    pub fn of_process(provider: Provider) -> Self {
        let readable =
            std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Self::new(provider, readable)
    }

    /// The provider's share of an environment.
    pub fn new(provider: Provider, environment: impl IntoIterator<Item = (String, String)>) -> Self {
        let mut variables = Self { provider, values: BTreeMap::new() };
        variables.extend(environment);
        variables
    }

    /// Adds or replaces variables. An empty value removes one, because templates leave unused variables empty.
    pub(super) fn extend(&mut self, environment: impl IntoIterator<Item = (String, String)>) {
        let mut bundle = None;
        for (name, value) in environment {
            if !is_for(self.provider, &name) {
                continue;
            }
            // A secret that was stored with `echo` ends with a line break.
            let value = value.trim().to_owned();
            if value.is_empty() {
                self.values.remove(&name);
            } else if name == "AWS_CA_BUNDLE" {
                bundle = Some(value);
            } else {
                self.values.insert(name, value);
            }
        }
        // Amazon's tools prefer their own name for the root certificates.
        if let Some(bundle) = bundle {
            self.values.insert(ROOTS_VARIABLE.to_owned(), bundle);
        }
    }

    /// Replaces the variables with those of a node's `file`, and keeps only what describes the machine.
    ///
    /// This is for a command such as a backup, whose own variables are for another bucket. In a mixture, its session token would reach the
    /// archive's server, or its endpoint would get the requests for the archive.
    pub(super) fn replace(&mut self, file: Vec<(String, String)>) {
        let has_credentials = file.iter().any(|(name, value)| is_credential(name) && !value.is_empty());
        let uses_pod_identity = !has_credentials && !self.token_files().is_empty();
        self.values.retain(|name, _| {
            let name = name.as_str();
            let is_of_pod = TOKEN_FILES.contains(&name) || POD_IDENTITY.contains(&name);
            let is_of_machine = MACHINE.contains(&name) || (COMMON.contains(&name) && name != ROOTS_VARIABLE);
            is_of_machine || (is_of_pod && uses_pod_identity)
        });
        self.extend(file);
    }

    /// The value of a variable.
    pub fn expose_secret(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    pub(super) fn expose_all(&self) -> &BTreeMap<String, String> {
        &self.values
    }

    /// The files with tokens, which the child reads again whenever its credentials expire.
    pub fn token_files(&self) -> Vec<PathBuf> {
        TOKEN_FILES.iter().filter_map(|name| self.values.get(*name)).map(PathBuf::from).collect()
    }

    /// All files that these variables name.
    pub(super) fn files(&self) -> Vec<PathBuf> {
        self.values.iter().filter(|(name, _)| is_path(name)).map(|(_, path)| PathBuf::from(path)).collect()
    }

    /// Removes credentials from a message: the values of secret variables, and the users and queries of URLs.
    pub fn redact(&self, message: &str) -> String {
        let mut message = message.to_owned();
        for (name, value) in self.values.iter().filter(|(name, value)| is_secret(name, value)) {
            message = message.replace(value, &format!("<{name}>"));
        }
        let words: Vec<_> = message.split(' ').map(without_credentials).collect();
        words.join(" ")
    }
}

impl fmt::Debug for Variables {
    /// Shows only the names.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.values.keys()).finish()
    }
}

/// Whether the variable concerns this provider.
pub(super) fn is_for(provider: Provider, name: &str) -> bool {
    let is_own = match provider {
        Provider::S3 => name.starts_with("AWS_"),
        // `gcloud` keeps a user's login below `HOME`.
        Provider::Google => {
            name.starts_with("GOOGLE_")
                || name.starts_with("GCE_METADATA_")
                || matches!(name, "SERVICE_ACCOUNT" | "HOME")
        }
        Provider::Azure => {
            name.starts_with("AZURE_")
                || matches!(name, "IDENTITY_ENDPOINT" | "IDENTITY_HEADER" | "AZURITE_BLOB_STORAGE_URL")
        }
    };
    // `object_store` ignores the case, so a name in mixed case would escape the lists below.
    let is_upper_case = name.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_');
    (is_own && is_upper_case) || COMMON.contains(&name)
}

/// Whether the variable names a file or a directory.
pub(super) fn is_path(name: &str) -> bool {
    TOKEN_FILES.contains(&name) || START_FILES.contains(&name)
}

/// Whether the variable gives access, like `AWS_SECRET_ACCESS_KEY` and unlike `AWS_SSE_KMS_KEY_ID`.
fn is_credential(name: &str) -> bool {
    ["_KEY", "_SECRET", "_TOKEN", "_TOKEN_FILE"].iter().any(|end| name.ends_with(end))
}

fn is_secret(name: &str, value: &str) -> bool {
    // Users paste a key into the variable for its file.
    if is_path(name) && Path::new(value).exists() {
        return false;
    }
    let is_switch = matches!(value, "true" | "false" | "1" | "0");
    !is_switch && SECRET_WORDS.iter().any(|word| name.contains(word))
}

/// A URL without its user and its query, where Azure has its signatures. Any other word is unchanged.
fn without_credentials(word: &str) -> String {
    let Some((scheme, rest)) = word.split_once("://") else { return word.to_owned() };
    let after_user = rest.rsplit_once('@').map_or(rest, |(_, after)| after);
    let before_query = after_user.split_once('?').map_or(after_user, |(before, _)| before);
    format!("{scheme}://{before_query}")
}

/// The variable that names a file with root certificates.
pub(super) const ROOTS_VARIABLE: &str = "SSL_CERT_FILE";

const COMMON: [&str; 6] = ["HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy", ROOTS_VARIABLE, "SSL_CERT_DIR"];

/// The variables that say whether plain HTTP is allowed, and where the machine's own identity is. None of them selects a bucket's server.
const MACHINE: [&str; 12] = [
    "AWS_ALLOW_HTTP",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_EC2_METADATA_DISABLED",
    "AWS_METADATA_ENDPOINT",
    "AZURE_ALLOW_HTTP",
    "AZURE_MSI_ENDPOINT",
    "GCE_METADATA_HOST",
    "GCE_METADATA_IP",
    "GCE_METADATA_ROOT",
    "GOOGLE_ALLOW_HTTP",
    "IDENTITY_ENDPOINT",
    "IDENTITY_HEADER",
];

/// What belongs to one of the [`TOKEN_FILES`] in a pod with a cloud identity: whose token it is, and which server may see it.
const POD_IDENTITY: [&str; 7] = [
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_ENDPOINT_URL_STS",
    "AWS_ROLE_ARN",
    "AWS_ROLE_SESSION_NAME",
    "AZURE_AUTHORITY_HOST",
    "AZURE_CLIENT_ID",
    "AZURE_TENANT_ID",
];

const TOKEN_FILES: [&str; 3] =
    ["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "AZURE_FEDERATED_TOKEN_FILE"];

/// The variables for files that the child reads once, before it confines itself.
const START_FILES: [&str; 7] = [
    ROOTS_VARIABLE,
    "SSL_CERT_DIR",
    "AWS_CA_BUNDLE",
    "GOOGLE_APPLICATION_CREDENTIALS",
    "GOOGLE_SERVICE_ACCOUNT",
    "GOOGLE_SERVICE_ACCOUNT_PATH",
    "SERVICE_ACCOUNT",
];

const SECRET_WORDS: [&str; 7] = ["KEY", "SECRET", "TOKEN", "PASSWORD", "HEADER", "CREDENTIALS", "SERVICE_ACCOUNT"];

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(provider: Provider, environment: &[(&str, &str)]) -> Variables {
        Variables::new(provider, environment.iter().map(|(name, value)| ((*name).into(), (*value).into())))
    }

    #[test]
    fn the_child_gets_the_variables_of_one_cloud() {
        let environment = [
            ("AWS_CA_BUNDLE", "/bank.crt"),
            ("AWS_REGION", "eu-west-1\n"),
            ("AWS_SESSION_TOKEN", ""),
            ("AZURE_CLIENT_SECRET", "hunter2"),
            ("SSL_CERT_FILE", "/system.crt"),
            ("SYNOD_PASSPHRASE", "hunter2"),
            ("https_proxy", "proxy:3128"),
        ];
        let kept = [("AWS_REGION", "eu-west-1"), ("SSL_CERT_FILE", "/bank.crt"), ("https_proxy", "proxy:3128")];
        assert_eq!(variables(Provider::S3, &environment), variables(Provider::S3, &kept));
    }

    #[test]
    fn a_file_inherits_only_what_describes_the_machine() {
        type List<'a> = &'a [(&'a str, &'a str)];
        let machine = [("AWS_EC2_METADATA_DISABLED", "true"), ("https_proxy", "proxy:3128")];
        let backup =
            [("AWS_ENDPOINT_URL", "copies"), ("AWS_REGION", "a"), ("AWS_SESSION_TOKEN", "b"), ("AWS_CA_BUNDLE", "c")];
        let pod = [("AZURE_CLIENT_ID", "pod"), ("AZURE_FEDERATED_TOKEN_FILE", "/token")];
        let principal = [("AZURE_CLIENT_ID", "backup"), ("AZURE_CLIENT_SECRET", "hunter2")];
        let account = [("AZURE_STORAGE_ACCOUNT_NAME", "north")];
        let role = [
            ("AWS_ENDPOINT_URL_STS", "private"),
            ("AWS_ROLE_ARN", "pod"),
            ("AWS_ROLE_SESSION_NAME", "north"),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", "/token"),
        ];
        let rows: [(Provider, List<'_>, List<'_>, List<'_>); 5] = [
            (Provider::S3, &role, &[("AWS_ENDPOINT", "archive")], &role),
            (Provider::S3, &backup, &[("AWS_SECRET_ACCESS_KEY", "node")], &[]),
            (Provider::Azure, &pod, &account, &pod),
            (Provider::Azure, &pod, &[("AZURE_STORAGE_SAS_TOKEN", "node")], &[]),
            (Provider::Azure, &principal, &account, &[]),
        ];
        for (provider, environment, file, inherited) in rows {
            let mut found = variables(provider, &[&machine[..], environment].concat());
            found.replace(file.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect());
            assert_eq!(found, variables(provider, &[&machine[..], file, inherited].concat()));
        }
    }

    #[test]
    fn messages_lose_their_credentials() {
        let environment = [("GOOGLE_BEARER_TOKEN", "ya29.x"), ("GOOGLE_SERVICE_ACCOUNT", r#"{"private_key": "k"}"#)];
        let variables = variables(Provider::Google, &environment);
        for (message, expected) in [
            ("bad token ya29.x here", "bad token <GOOGLE_BEARER_TOKEN> here"),
            (r#"cannot open {"private_key": "k"}"#, "cannot open <GOOGLE_SERVICE_ACCOUNT>"),
            ("GET https://ann:p@ss@host/a?sig=abc failed", "GET https://host/a failed"),
        ] {
            assert_eq!(variables.redact(message), expected);
        }
        assert!(!format!("{variables:?}").contains("ya29"));
    }
}
