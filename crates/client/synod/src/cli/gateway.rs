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
    /// Where Sawtooth's transaction processors and event subscribers connect. They do not authenticate: every program that can
    /// connect can read all Sawtooth data, and decide what transactions write.
    #[arg(long, default_value = "127.0.0.1:4004", value_name = "ADDRESS:PORT", requires = "sawtooth_port", value_parser = endpoint)]
    pub sawtooth_component: SocketAddr,
    /// Also serve Corda 5's uniqueness service on this port; 0 selects a free one.
    #[arg(long, value_name = "PORT")]
    pub corda_port: Option<u16>,
    /// Relay between the adapter bitcoin and the JSON-RPC of this bitcoind, such as http://127.0.0.1:8332.
    #[arg(long, value_name = "URL", requires = "bitcoind_cookie")]
    pub bitcoind: Option<String>,
    /// The file .cookie of that bitcoind, or another file with USER:PASSWORD.
    #[arg(long, value_name = "FILE", requires = "bitcoind")]
    pub bitcoind_cookie: Option<PathBuf>,
    /// The address to listen on. Addresses other than loopback need --token-file or --users.
    #[arg(long, default_value = "127.0.0.1", value_name = "ADDRESS")]
    pub listen: IpAddr,
    /// Allow web pages of this origin, such as https://wallet.example; * allows all. Default: none, because any page
    /// open in a browser could otherwise read this participant's data.
    #[arg(long, value_name = "ORIGIN")]
    pub allow_origin: Option<String>,
    /// Allow requests to this host name, such as host.docker.internal for containers; may be repeated. Default:
    /// localhost and IP addresses.
    #[arg(long, value_name = "NAME")]
    pub allow_host: Vec<String>,
    /// Require the token in this file in the URL, as in http://127.0.0.1:8545/TOKEN. Creates the file if it does not
    /// exist. Without a token, every user and program on this machine can act with this identity.
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Serve only users with an access token from an OpenID provider. The file maps their claims to methods and accounts:
    ///
    /// issuer = URL, audience = NAME, and for each [[rule]]: claims = {NAME = VALUE}, methods = ["eth_*"], and optionally
    /// accounts = [ADDRESS or "*"], accounts_claim = NAME, audit = true. Changes apply without a restart. The gateway
    /// reaches the provider through the proxy in HTTPS_PROXY, unless NO_PROXY lists it.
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
    /// can use them as this identity. With signing, they can also propose and vote with its key.
    #[arg(long, value_name = "PARTS", value_delimiter = ',', num_args = 0..=1, value_parser = api_parts())]
    pub api: Option<Vec<ApiPart>>,
    /// Also serve the web console, and print its URL. The URL contains a token of its own, which is new at each start. Everyone
    /// who has it can read what this identity may read, and vote if it is a member.
    #[arg(long)]
    pub console: bool,
    /// Keep the console's token in this file, so that its URL stays the same. Creates the file if it does not exist. Required
    /// with --access-log - or --log-format json, because the gateway then prints no token.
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

/// Sawtooth's programs write `tcp://` before the address.
fn endpoint(text: &str) -> Result<SocketAddr, AddrParseError> {
    text.strip_prefix("tcp://").unwrap_or(text).parse()
}

/// The interfaces of contracts for a console.
#[derive(Debug, Args)]
pub struct AbiArgs {
    /// Let the console decode calls and events with this ABI, or with this artifact of Hardhat or Foundry. Takes several files.
    /// The transfers and approvals of ERC-20 and ERC-721 are built in.
    #[arg(long = "abi", value_name = "FILE", num_args = 1..)]
    pub files: Vec<PathBuf>,
}
