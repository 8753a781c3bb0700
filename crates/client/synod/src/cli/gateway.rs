//! The options of `synod gateway` and of its console.

use std::net::{AddrParseError, IpAddr, SocketAddr};
use std::path::PathBuf;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use synod_gateway::ApiPart;

use super::{NetworkArgs, TrustArgs};

/// The options of a gateway.
#[derive(Debug, Args)]
pub struct GatewayArgs {
    /// The network.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The port; 0 selects a free one.
    #[arg(long, default_value_t = 8545, value_name = "PORT")]
    pub rpc_port: u16,
    /// Also serve /storeraw and /upcheck of Tessera on this port, for clients of GoQuorum; 0 selects a free one.
    #[arg(long, value_name = "PORT")]
    pub tessera_port: Option<u16>,
    /// Also serve Sawtooth's REST API on this port, usually 8008; 0 selects a free one.
    #[arg(long, value_name = "PORT")]
    pub sawtooth_port: Option<u16>,
    /// Where Sawtooth's transaction processors and event subscribers connect: ipc://PATH, a socket that only this user can open, or
    /// tcp://ADDRESS:PORT. They do not authenticate: every program that can connect can read all Sawtooth data, and decide what
    /// transactions write [default: the socket sawtooth.sock beside the network file].
    #[arg(long, value_name = "ENDPOINT", requires = "sawtooth_port", value_parser = endpoint)]
    pub sawtooth_component: Option<Endpoint>,
    /// Also serve Corda 5's uniqueness service on this port; 0 selects a free one.
    #[arg(long, value_name = "PORT")]
    pub corda_port: Option<u16>,
    /// Relay between the adapter bitcoin and the JSON-RPC of this bitcoind, such as http://127.0.0.1:8332. Addresses other than
    /// loopback need --behind-proxy.
    #[arg(long, value_name = "URL", requires = "bitcoind_cookie")]
    pub bitcoind: Option<String>,
    /// The file .cookie of that bitcoind, or another file with USER:PASSWORD.
    #[arg(long, value_name = "FILE", requires = "bitcoind")]
    pub bitcoind_cookie: Option<PathBuf>,
    /// The address to listen on. Addresses other than loopback need --tls or --behind-proxy.
    #[arg(long, default_value = "127.0.0.1", value_name = "ADDRESS")]
    pub listen: IpAddr,
    /// Use plain HTTP beyond loopback, also to bitcoind, because a proxy encrypts it, and only that proxy can reach the gateway.
    #[arg(long, env = "SYNOD_BEHIND_PROXY")]
    pub behind_proxy: bool,
    /// Allow web pages of this origin, such as https://wallet.example; * allows all. Default: none, because any page
    /// open in a browser could otherwise read this participant's data.
    #[arg(long, value_name = "ORIGIN")]
    pub allow_origin: Option<String>,
    /// Allow requests to this host name, such as host.docker.internal for containers; may be repeated. Default:
    /// localhost and IP addresses.
    #[arg(long, value_name = "NAME")]
    pub allow_host: Vec<String>,
    /// Keep the token in this file, which the gateway creates if it does not exist. Clients put the token into the URL, as in
    /// http://127.0.0.1:8545/TOKEN. The gateway prints it only to a terminal, or with --json [default: a file beside the network
    /// file, one for each identity and set of rights, ports and API parts; none with --users].
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Give the token the right to change and check the access rules of the organisation's contracts, as a deployment script needs.
    #[arg(long, conflicts_with = "users")]
    pub manage: bool,
    /// Serve only users with an access token from an OpenID provider. The file maps their claims to methods and accounts:
    ///
    /// issuer = URL, audience = NAME, and for each [[rule]]: claims = {NAME = VALUE}, methods = ["eth_*"], and optionally
    /// accounts = [ADDRESS or "*"], accounts_claim = NAME, audit = true, manage = true. Changes apply without a restart. The
    /// gateway reaches the provider through the proxy in HTTPS_PROXY, unless NO_PROXY lists it.
    #[arg(long, value_name = "FILE")]
    pub users: Option<PathBuf>,
    /// Append a line of JSON to this file for each request: the client, the user, the methods, and whether they were allowed. It holds
    /// no parameters, tokens or keys. While it cannot be written, all requests get status 503. With -, the lines go to standard
    /// output, and the URLs to standard error, without their tokens.
    #[arg(long, value_name = "FILE")]
    pub access_log: Option<PathBuf>,
    /// Serve HTTPS with the certificates PATH.crt and the key PATH.key. Changes apply without a restart.
    #[arg(long, value_name = "PATH")]
    pub tls: Option<PathBuf>,
    /// Refuse users whose TLS lacks the hybrid key exchange X25519MLKEM768, such as those with OpenSSL before 3.5.
    #[arg(long, requires = "tls")]
    pub require_hybrid_tls: bool,
    /// Enable parts of the JSON API that /openapi.json describes; without a list, all but signing, bitcoin and feed. Everyone who may use the gateway
    /// can use them as this identity. With signing, they can also propose and vote with its key, which needs --identity desk.
    #[arg(long, value_name = "PARTS", value_delimiter = ',', num_args = 0..=1, value_parser = api_parts())]
    pub api: Option<Vec<ApiPart>>,
    /// Also serve the web console, and print its URL. The URL contains a token of its own. Everyone who has it can read what
    /// this identity may read, and vote if its key can.
    #[arg(long)]
    pub console: bool,
    /// Keep the console's token in this file, which the gateway creates if it does not exist [default: a file beside the network file].
    #[arg(long, value_name = "FILE", requires = "console")]
    pub console_token_file: Option<PathBuf>,
    #[command(flatten)]
    pub log: super::LogFormatArgs,
    #[command(flatten)]
    pub abis: AbiArgs,
    #[command(flatten)]
    pub trust: TrustArgs,
}

fn api_parts() -> impl TypedValueParser<Value = ApiPart> {
    let named =
        |name: String| ApiPart::ALL.iter().copied().find(|part| part.name() == name).ok_or("there is no such part");
    PossibleValuesParser::new(ApiPart::ALL.iter().map(|part| part.name())).try_map(named)
}

/// Where a gateway listens for ZeroMQ.
#[derive(Clone, Debug)]
pub enum Endpoint {
    /// A Unix socket.
    Socket(PathBuf),
    /// A TCP port.
    Port(SocketAddr),
}

fn endpoint(text: &str) -> Result<Endpoint, AddrParseError> {
    match text.strip_prefix("ipc://") {
        Some(path) => Ok(Endpoint::Socket(path.into())),
        None => text.strip_prefix("tcp://").unwrap_or(text).parse().map(Endpoint::Port),
    }
}

/// The interfaces of contracts for a console.
#[derive(Debug, Args)]
pub struct AbiArgs {
    /// Let the console decode calls and events with this ABI, or with this artifact of Hardhat or Foundry. Takes several files.
    /// The transfers and approvals of ERC-20 and ERC-721 are built in.
    #[arg(long = "abi", value_name = "FILE", num_args = 1..)]
    pub files: Vec<PathBuf>,
}
