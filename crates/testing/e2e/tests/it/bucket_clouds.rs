//! The bucket's process against scripted servers, which answer as the clouds do where SeaweedFS differs from them.

use std::ffi::OsStr;
use std::fs;
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::thread;

use synod_daemon::bucket::{self, VARIABLES_FILE};
use synod_e2e::{shell, synod};
use synod_host::Objects;

#[test]
fn uploads_have_a_checksum_unless_it_is_declined() {
    let server = Server::start(vec![response(200, ""), refusal(400, "InvalidArgument"), response(200, "")]);
    let objects = server.connect("s3://bank/one", &[]);
    objects.put("a", "abc".into()).unwrap();
    let error = objects.put("a", "abc".into()).unwrap_err();
    assert!(error.to_string().contains("AWS_REQUEST_CHECKSUM_CALCULATION=when_required"), "{error}");
    let declined = server.connect("s3://bank/one", &[("AWS_REQUEST_CHECKSUM_CALCULATION", "WHEN_REQUIRED")]);
    declined.put("a", "abc".into()).unwrap();

    let requests = server.requests();
    assert!(
        requests[0].contains("x-amz-checksum-sha256: ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0="),
        "{requests:?}"
    );
    assert!(!requests[2].contains("x-amz-checksum"), "{requests:?}");
}

#[test]
fn a_listing_tells_a_missing_object_from_a_denial() {
    let denial = || refusal(403, "AccessDenied");
    for (answer, kind) in [
        (listing(&[]), ErrorKind::NotFound),
        (listing(&["one/owner.old"]), ErrorKind::NotFound),
        (listing(&["one/owner"]), ErrorKind::PermissionDenied),
        (denial(), ErrorKind::PermissionDenied),
        (refusal(200, "NoSuchKey"), ErrorKind::Other),
        (response(200, "<html><body>Please log in</body></html>"), ErrorKind::Other),
    ] {
        let server = Server::start(vec![denial(), answer]);
        assert_eq!(server.connect("s3://bank/one", &[]).get("owner", 0..9).unwrap_err().kind(), kind);
        assert!(server.requests()[1].contains("prefix=one%2Fowner"), "{:?}", server.requests());
    }
}

#[test]
fn errors_name_cold_storage_and_retention() {
    for (url, status, code, cause) in [
        ("s3://bank", 403, "InvalidObjectState", "cold storage class"),
        ("az://bank", 409, "BlobArchived", "cold storage class"),
        ("az://bank", 409, "BlobImmutableDueToPolicy", "forbids changes"),
    ] {
        let server = Server::start(vec![refusal(status, code)]);
        let error = server.connect(url, &[]).get("a", 0..9).unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
}

#[test]
fn a_command_outlasts_an_overload_and_a_node_does_not() {
    let overload = vec![refusal(503, "SlowDown"); 3];
    let server = Server::start(overload.clone());
    let error = server.connect("s3://bank/one", &[]).get("a", 0..9).unwrap_err();
    assert_eq!((error.kind(), server.requests().len()), (ErrorKind::WouldBlock, 3), "{error}");

    let server = Server::start([overload, vec![refusal(404, "NoSuchBucket")]].concat());
    let variables = server.variables(&[]);
    let variables: Vec<_> = variables.iter().map(|(name, value)| (name.as_str(), OsStr::new(value))).collect();
    let finished = shell("synod ledger verify s3://bank/one", tempfile::tempdir().unwrap().path(), &variables);
    assert!(finished.stderr.contains("s3://bank does not exist"), "{finished:?}");
}

#[test]
fn azure_reports_a_deletion_inside_a_batch() {
    for (answers, expected) in [
        (vec![batch(202, "")], Ok(())),
        (vec![batch(404, "BlobNotFound")], Ok(())),
        (vec![batch(503, "ServerBusy"), batch(202, "")], Ok(())),
        (vec![batch(404, "ContainerNotFound")], Err(ErrorKind::Other)),
        (vec![batch(403, "AuthorizationPermissionMismatch")], Err(ErrorKind::PermissionDenied)),
    ] {
        let server = Server::start(answers);
        let result = server.connect("az://bank/one", &[]).delete("a");
        assert_eq!(result.as_ref().copied().map_err(std::io::Error::kind), expected, "{result:?}");
        assert!(server.requests()[0].contains("SharedKey north:"), "{:?}", server.requests());
    }
}

#[test]
fn a_key_for_azures_command_line_displaces_no_token() {
    let server = Server::start(vec![refusal(404, "BlobNotFound")]);
    let changes = [
        ("AZURE_STORAGE_ACCOUNT_KEY", ""),
        ("AZURE_STORAGE_KEY", "b3RoZXI="),
        ("AZURE_STORAGE_SAS_TOKEN", "sig=made-up"),
    ];
    server.connect("az://bank/one", &changes).get("a", 0..9).unwrap_err();
    let request = &server.requests()[0];
    assert!(request.contains("sig=made-up") && !request.contains("SharedKey"), "{request}");
}

#[test]
fn the_variables_of_a_backup_stay_out_of_the_archive() {
    // A backup first opens its own bucket, which sends no request.
    bucket::connect("s3://bank").unwrap();
    let archive = Server::start(vec![response(204, "")]);
    let copies = Server::start(Vec::new());
    let node = tempfile::tempdir().unwrap();
    let file = format!("AWS_ENDPOINT={}\nAWS_ACCESS_KEY_ID=node\nAWS_SECRET_ACCESS_KEY=made-up", archive.endpoint);
    fs::write(node.path().join(VARIABLES_FILE), file).unwrap();
    let of_backup = [("AWS_ENDPOINT_URL", copies.endpoint.as_str()), ("AWS_SESSION_TOKEN", "hunter2")];
    connect("s3://old", copies.variables(&of_backup), Some(node.path())).delete("a").unwrap();
    let request = &archive.requests()[0];
    assert!(request.contains("Credential=node/") && !request.contains("hunter2"), "{request}");
}

/// Gives its answers in turn, one on each connection.
struct Server {
    endpoint: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Server {
    fn start(answers: Vec<String>) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::new(Mutex::new(Vec::new()));
        let received = Arc::clone(&requests);
        thread::spawn(move || {
            let mut answers = answers.into_iter();
            for mut client in listener.incoming().flatten() {
                let request = read_request(&client);
                received.lock().unwrap().push(request);
                let answer = answers.next().unwrap_or_else(|| refusal(400, "UnexpectedRequest"));
                client.write_all(answer.as_bytes()).unwrap();
            }
        });
        Self { endpoint, requests }
    }

    /// The heads of the requests so far.
    fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }

    /// Leads every request here, also one for the machine's identity. The empty values override the user's environment.
    fn variables(&self, changes: &[(&str, &str)]) -> Vec<(String, String)> {
        let endpoint = self.endpoint.as_str();
        let variables = [
            ("AWS_ENDPOINT", endpoint),
            ("AWS_ENDPOINT_URL", ""),
            ("AWS_ENDPOINT_URL_S3", ""),
            ("AWS_ALLOW_HTTP", "true"),
            ("AWS_ACCESS_KEY_ID", "backup"),
            ("AWS_SECRET_ACCESS_KEY", "made-up"),
            ("AWS_SESSION_TOKEN", ""),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("AWS_METADATA_ENDPOINT", endpoint),
            ("AZURE_STORAGE_ENDPOINT", endpoint),
            ("AZURE_ALLOW_HTTP", "true"),
            // The name of Azure's command line.
            ("AZURE_STORAGE_ACCOUNT", "north"),
            ("AZURE_STORAGE_ACCOUNT_KEY", "bWFkZS11cA=="),
            ("IDENTITY_ENDPOINT", endpoint),
        ];
        variables.iter().chain(changes).map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn connect(&self, url: &str, changes: &[(&str, &str)]) -> Arc<dyn Objects> {
        connect(url, self.variables(changes), None)
    }
}

fn connect(url: &str, environment: Vec<(String, String)>, node: Option<&Path>) -> Arc<dyn Objects> {
    let node = node.map(Path::to_owned);
    let options = bucket::Options { node, environment: Some(environment), program: Some(synod().to_owned()) };
    bucket::connect_with(url, options).unwrap()
}

/// Reads a whole request, and returns its head.
fn read_request(client: impl Read) -> String {
    let mut client = BufReader::new(client);
    let head: Vec<_> = client.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    client.read_exact(&mut vec![0; length.unwrap_or(0)]).unwrap();
    head.join("\n")
}

/// Only Azure's batch depends on the type of the content.
fn response(status: u16, body: &str) -> String {
    let headers = "etag: \"1\"\r\ncontent-type: multipart/mixed; boundary=part\r\nconnection: close";
    format!("HTTP/1.1 {status} Scripted\r\n{headers}\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}

fn refusal(status: u16, code: &str) -> String {
    response(status, &format!("<Error><Code>{code}</Code></Error>"))
}

fn listing(keys: &[&str]) -> String {
    let details = "<Size>1</Size><LastModified>2027-01-01T00:00:00Z</LastModified>";
    let entries: Vec<_> = keys.iter().map(|key| format!("<Contents><Key>{key}</Key>{details}</Contents>")).collect();
    response(200, &format!("<ListBucketResult>{}</ListBucketResult>", entries.concat()))
}

/// Azure's response to a batch with one deletion, which has this result.
fn batch(status: u16, code: &str) -> String {
    let result = format!("HTTP/1.1 {status} Scripted\r\nx-ms-error-code: {code}\r\n\r\n");
    response(202, &format!("--part\r\nContent-Type: application/http\r\nContent-ID: 0\r\n\r\n{result}--part--\r\n"))
}
