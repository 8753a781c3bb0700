//! A real S3 server for tests: SeaweedFS on loopback, with fixed credentials, behind a [`Proxy`] that can fail.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use serde_json::json;
use synod_daemon::bucket;
use synod_host::Objects;
use tempfile::TempDir;

use crate::storage_proxy::{Proxy, StorageMode};
use crate::{ReservedPort, synod, wait_until};

/// A running S3 server with one empty bucket. A test that starts one needs the tool `seaweedfs` in `plan.txt`.
///
/// Give [`Self::variables`] to each process that gets a [URL](Self::url). Without them, it would ask a cloud's metadata address.
pub struct ObjectStorage {
    server: Child,
    proxy: Proxy,
    ports: Ports,
    folder: TempDir,
}

/// Each part of SeaweedFS has a port for HTTP, and one for gRPC.
struct Ports {
    master: [ReservedPort; 2],
    volume: [ReservedPort; 2],
    filer: [ReservedPort; 2],
    s3: [ReservedPort; 2],
}

impl ObjectStorage {
    /// The name of the bucket.
    pub const BUCKET: &str = "bank";
    /// The ID of the only key.
    pub const ACCESS_KEY_ID: &str = "AKIASYNODTESTKEYID00";
    /// Its secret.
    pub const SECRET_ACCESS_KEY: &str = "synod/test+secret/that/no/log/may/contain";

    /// Starts the server, and waits until it stores objects.
    ///
    /// # Panics
    /// If it cannot be installed, or does not start.
    pub fn start() -> Self {
        let folder = tempfile::tempdir().expect("a folder can be created");
        let pair = || [ReservedPort::any(), ReservedPort::any()];
        let ports = Ports { master: pair(), volume: pair(), filer: pair(), s3: pair() };
        let server = server_command(folder.path(), &ports).spawn().expect("SeaweedFS starts");
        let proxy = Proxy::start(ports.s3[0].number());
        let mut storage = Self { server, proxy, ports, folder };

        let probe = storage.objects("probe");
        wait_until("SeaweedFS stores an object", || {
            if let Some(status) = storage.server.try_wait().expect("a child has a status") {
                let log = fs::read_to_string(storage.folder.path().join("log")).unwrap_or_default();
                panic!("SeaweedFS has ended ({status}):\n{log}");
            }
            storage.create_bucket().ok()?;
            let stored = probe.put("probe", vec![0; 1 << 16].into()).and_then(|()| probe.delete("probe"));
            stored.inspect_err(|error| eprintln!("SeaweedFS is not ready: {error}")).ok()
        });
        storage
    }

    /// The URL of a prefix in the bucket.
    pub fn url(&self, prefix: &str) -> String {
        format!("s3://{}/{prefix}", Self::BUCKET)
    }

    /// The variables with which a process reaches the bucket through the proxy.
    pub fn variables(&self) -> Vec<(String, String)> {
        variables(self.proxy.port())
    }

    /// [`Self::variables`] as the text of a node's `archive.env`.
    pub fn variables_file(&self) -> String {
        self.variables().iter().map(|(name, value)| format!("{name}={value}\n")).collect()
    }

    /// The proxy's port on 127.0.0.1. It serves HTTP and HTTPS.
    pub const fn port(&self) -> u16 {
        self.proxy.port()
    }

    /// The root certificate for HTTPS, in PEM. The proxy's names are `localhost`, 127.0.0.1, and QEMU's 10.0.2.2.
    pub fn root_certificate(&self) -> &str {
        self.proxy.root_certificate()
    }

    /// Changes how the proxy treats requests from now on.
    pub fn set_mode(&self, mode: StorageMode) {
        self.proxy.set_mode(mode);
    }

    /// How many requests have reached the proxy.
    pub fn requests(&self) -> u64 {
        self.proxy.requests()
    }

    /// The objects below a prefix, past the proxy. So a test can read and change them in any mode.
    ///
    /// # Panics
    /// If the prefix is not valid.
    pub fn objects(&self, prefix: &str) -> Arc<dyn Objects> {
        let environment = Some(variables(self.ports.s3[0].number()));
        let options = bucket::Options { node: None, environment, program: Some(synod().to_owned()) };
        bucket::connect_with(&self.url(prefix), options).expect("the prefix is valid")
    }

    /// A bucket is a directory of the filer, which asks for no credentials.
    fn create_bucket(&self) -> std::io::Result<()> {
        let mut filer = TcpStream::connect((Ipv4Addr::LOCALHOST, self.ports.filer[0].number()))?;
        write!(filer, "POST /buckets/{}/ HTTP/1.0\r\nContent-Length: 0\r\n\r\n", Self::BUCKET)?;
        filer.read_exact(&mut [0])
    }
}

impl Drop for ObjectStorage {
    fn drop(&mut self) {
        let _ = self.server.kill();
        let _ = self.server.wait();
        // SeaweedFS has no option for the place of these sockets.
        for (part, [_, grpc]) in self.ports.by_part() {
            let _ = fs::remove_file(format!("/tmp/seaweedfs-{part}-grpc-{}.sock", grpc.number()));
        }
    }
}

impl Ports {
    const fn by_part(&self) -> [(&'static str, &[ReservedPort; 2]); 4] {
        [("master", &self.master), ("volume", &self.volume), ("filer", &self.filer), ("s3", &self.s3)]
    }
}

fn server_command(folder: &Path, ports: &Ports) -> Command {
    // For an administrator, SeaweedFS would create any bucket that a request names.
    let credentials =
        json!([{ "accessKey": ObjectStorage::ACCESS_KEY_ID, "secretKey": ObjectStorage::SECRET_ACCESS_KEY }]);
    let identity = json!({ "name": "node", "credentials": credentials, "actions": ["Read", "Write", "List"] });
    fs::write(folder.join("s3.json"), json!({ "identities": [identity] }).to_string()).expect("a file can be written");
    let log = File::create(folder.join("log")).expect("a file can be created");

    let mut weed = Command::new(synod_tools::seaweedfs());
    weed.current_dir(folder).env_clear().env("HOME", folder).env("TMPDIR", folder);
    weed.args(["server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false"]);
    weed.args(["-master.peers=none", "-master.volumeSizeLimitMB=1024", "-volume.max=64", "-volume.minFreeSpace=0"]);
    weed.args(["-filer", "-filer.localSocket=filer.sock"]);
    weed.args(["-s3", "-s3.config=s3.json", "-s3.localSocket=s3.sock", "-s3.port.iceberg=0"]);
    for (part, [http, grpc]) in ports.by_part() {
        weed.arg(format!("-{part}.port={}", http.number())).arg(format!("-{part}.port.grpc={}", grpc.number()));
    }
    weed.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
    weed
}

/// The empty values override what the user's environment may set.
fn variables(port: u16) -> Vec<(String, String)> {
    let endpoint = format!("http://127.0.0.1:{port}");
    let variables = [
        ("AWS_ENDPOINT", endpoint.as_str()),
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_ACCESS_KEY_ID", ObjectStorage::ACCESS_KEY_ID),
        ("AWS_SECRET_ACCESS_KEY", ObjectStorage::SECRET_ACCESS_KEY),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_ENDPOINT_URL", ""),
        ("AWS_ENDPOINT_URL_S3", ""),
        ("AWS_SESSION_TOKEN", ""),
    ];
    variables.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}
