//! The methods of bitcoind that the relay uses, on a chain of the tests. A real one takes too long to build: `.ci/nightly bitcoin` uses that.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use bitcoin::consensus::encode::{deserialize_hex, serialize_hex};
use serde_json::{Value, json};
use synod_regtest::Chain;

/// Serves until the process ends, and returns the URL.
pub fn serve(chain: Arc<Mutex<Chain>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || listener.incoming().flatten().for_each(|stream| _ = respond(&stream, &chain)));
    url
}

fn respond(mut stream: &TcpStream, chain: &Mutex<Chain>) -> Option<()> {
    let mut reader = BufReader::new(stream);
    let head: Vec<_> = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let mut body = vec![0; head.iter().find_map(|line| line.strip_prefix("content-length: "))?.parse().ok()?];
    reader.read_exact(&mut body).ok()?;
    let request: Value = serde_json::from_slice(&body).ok()?;
    let result = call(&mut chain.lock().unwrap(), request["method"].as_str()?, &request["params"]);
    let body = result
        .map_or_else(|| json!({"error": {"code": -5, "message": "not found"}}), |result| json!({"result": result}))
        .to_string();
    write!(stream, "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len()).ok()
}

fn call(chain: &mut Chain, method: &str, params: &Value) -> Option<Value> {
    if method == "sendrawtransaction" {
        chain.broadcast(deserialize_hex(params[0].as_str()?).ok()?);
        return Some(json!(""));
    }
    let hash = |height: usize| Some(chain.blocks.get(height)?.block_hash().to_string());
    let block =
        || chain.history.iter().chain(&chain.blocks[..1]).find(|block| params[0] == block.block_hash().to_string());
    let tip = chain.blocks.len() - 1;
    Some(match method {
        "getblockchaininfo" => json!({"chain": "regtest", "blocks": tip, "bestblockhash": hash(tip)}),
        "getblockhash" => json!(hash(params[0].as_u64()? as usize)?),
        "getblock" => json!(serialize_hex(block()?)),
        "getblockheader" if params[1] == false => json!(serialize_hex(&block()?.header)),
        "getblockheader" => {
            let (block, height) = (block()?, (0..=tip).find(|height| params[0] == json!(hash(*height))));
            let confirmations = height.map_or(-1, |height| (tip - height + 1) as i64);
            json!({"height": height.unwrap_or(0), "confirmations": confirmations, "previousblockhash": block.header.prev_blockhash.to_string()})
        }
        "estimatesmartfee" => json!({"feerate": 0.00005}),
        _ => return None,
    })
}
