//! The URL of a bucket. No error quotes it, because users paste credentials into URLs.

use std::fmt;

use crate::failure::Failure;

/// A checked URL such as `s3://bucket/prefix`. It contains no credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketUrl {
    /// The protocol that the storage speaks.
    pub provider: Provider,
    /// The URL without the prefix, such as `s3://bucket`.
    pub bucket: String,
    /// The folder in the bucket, without a slash at either end. It may be empty.
    pub prefix: String,
}

/// A kind of object storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Provider {
    /// Amazon S3, or a compatible server.
    S3,
    /// Google Cloud Storage.
    Google,
    /// Azure Blob Storage.
    Azure,
}

impl BucketUrl {
    /// Checks a URL from a user.
    ///
    /// # Errors
    /// If it does not name a bucket, or contains credentials.
    pub fn parse(url: &str) -> Result<Self, Failure> {
        let Some((scheme, rest)) = url.split_once("://") else {
            return Err(Failure::new("the URL of the bucket has no scheme with two slashes", FORMS));
        };
        let (provider, scheme) = provider_of(scheme)?;
        let (name, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let has_user = name.contains('@') && !(provider == Provider::Azure && is_container_at_account(name));
        if has_user || prefix.contains('@') || rest.contains(['?', '#']) {
            return Err(Failure::new(
                "the URL of the bucket contains credentials or a query",
                format!("remove them, and {}", provider.credentials_hint()),
            ));
        }
        if name.is_empty() {
            return Err(Failure::new("the URL names no bucket", FORMS));
        }
        if !name.split('@').all(is_segment) {
            return Err(Failure::new(
                "the name of the bucket has characters other than letters, digits and ._-",
                "name only the bucket in the URL; the address of a server belongs in a variable such as AWS_ENDPOINT",
            ));
        }
        let prefix = prefix.trim_end_matches('/');
        if !prefix.is_empty() && !is_name(prefix) {
            return Err(Failure::new(
                "the prefix in the URL of the bucket is not valid",
                "use letters, digits and ._- with one / between folders, and no folder named . or ..",
            ));
        }
        Ok(Self { provider, bucket: format!("{scheme}://{name}"), prefix: prefix.to_owned() })
    }
}

impl fmt::Display for BucketUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.prefix.is_empty() { f.write_str(&self.bucket) } else { write!(f, "{}/{}", self.bucket, self.prefix) }
    }
}

impl Provider {
    /// The variables that a user should set for access.
    pub const fn credentials_hint(self) -> &'static str {
        match self {
            Self::S3 => "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
            Self::Google => "set GOOGLE_APPLICATION_CREDENTIALS or GOOGLE_SERVICE_ACCOUNT_KEY",
            Self::Azure => "set AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY",
        }
    }
}

/// The provider of a scheme, and the scheme by which `object_store` knows it.
fn provider_of(scheme: &str) -> Result<(Provider, &'static str), Failure> {
    match scheme.to_ascii_lowercase().as_str() {
        "s3" | "s3a" => Ok((Provider::S3, "s3")),
        "gs" | "gcs" => Ok((Provider::Google, "gs")),
        "az" | "azure" | "abfs" | "abfss" | "adl" => Ok((Provider::Azure, "az")),
        "file" => Err(Failure::new("a file:// URL names no bucket", "write a directory as a plain path")),
        "http" | "https" => Err(Failure::new(
            "an HTTP URL names no bucket",
            format!("{FORMS}; the address of a server belongs in a variable such as AWS_ENDPOINT"),
        )),
        _ => Err(Failure::new("the URL of the bucket has an unknown scheme", FORMS)),
    }
}

/// Whether this is Hadoop's form, `container@account.dfs.core.windows.net`, which only looks like a user's name.
fn is_container_at_account(name: &str) -> bool {
    let is_azure = name.ends_with(".dfs.core.windows.net") || name.ends_with(".blob.core.windows.net");
    is_azure && !name.contains(':')
}

/// Whether [`synod_host::Objects`] allows this name. Such a name cannot lead out of a prefix, nor out of a directory.
pub(super) fn is_name(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX && name.split('/').all(is_segment)
}

fn is_segment(segment: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    !matches!(segment, "" | "." | "..") && segment.bytes().all(is_allowed)
}

/// The longest name of an object. No cloud allows a longer one.
const NAME_BYTES_MAX: usize = 1024;

const FORMS: &str = "write s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aliases_name_the_same_bucket() {
        for (url, provider, shown) in [
            ("s3://bank", Provider::S3, "s3://bank"),
            ("S3A://bank/", Provider::S3, "s3://bank"),
            ("s3://bank.eu/one/node-1/", Provider::S3, "s3://bank.eu/one/node-1"),
            ("gcs://bank/one", Provider::Google, "gs://bank/one"),
            ("azure://bank/one", Provider::Azure, "az://bank/one"),
            ("abfss://bank@north.dfs.core.windows.net/a", Provider::Azure, "az://bank@north.dfs.core.windows.net/a"),
        ] {
            let parsed = BucketUrl::parse(url).unwrap();
            assert_eq!((parsed.provider, parsed.to_string().as_str()), (provider, shown));
            assert_eq!(BucketUrl::parse(shown).unwrap(), parsed);
        }
    }

    #[test]
    fn a_refusal_does_not_quote_the_url() {
        for (url, cause) in [
            ("bank/hunter2", "no scheme"),
            ("s3:/hunter2", "two slashes"),
            ("hunter2://bank", "unknown scheme"),
            ("https://ann:hunter2@example.com/bank", "an HTTP URL"),
            ("file:///hunter2", "file://"),
            ("s3://", "names no bucket"),
            ("s3:///hunter2", "names no bucket"),
            ("s3://ann:hunter2@bank/one", "credentials"),
            ("s3://ann:hunter2/more@bank/one", "credentials"),
            ("az://ann:hunter2@north.dfs.core.windows.net", "credentials"),
            ("az://bank/one?sig=hunter2", "credentials"),
            ("s3://hunter2:9000/bank", "other than letters"),
            ("s3://bank/../hunter2", "prefix"),
            ("s3://bank/one//hunter2", "prefix"),
            ("s3://bank/hunter2\n", "prefix"),
        ] {
            let message = BucketUrl::parse(url).unwrap_err().to_string();
            assert!(message.contains(cause) && !message.contains("hunter2"), "{url}: {message}");
        }
    }
}
