//! An HTTP client with one TLS connection to an enclave.

use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio_rustls::client::TlsStream;

/// A client with one connection.
pub struct Client {
    pub(super) tls: TlsStream<DuplexStream>,
    pub(super) received: Vec<u8>,
}

impl Client {
    pub async fn send(&mut self, text: &str) {
        self.tls.write_all(text.as_bytes()).await.unwrap();
        self.tls.flush().await.unwrap();
    }

    /// The next response: status, head and body.
    pub async fn answer(&mut self) -> (u16, String, String) {
        loop {
            let mut headers = [httparse::EMPTY_HEADER; 8];
            let mut head = httparse::Response::new(&mut headers);
            if let Ok(httparse::Status::Complete(size)) = head.parse(&self.received) {
                let status = head.code.unwrap();
                let length = head.headers.iter().find(|header| header.name == "content-length").unwrap();
                let length: usize = str::from_utf8(length.value).unwrap().parse().unwrap();
                if self.received.len() >= size + length {
                    let text = String::from_utf8(self.received.drain(..size + length).collect()).unwrap();
                    let (head, body) = text.split_at(size);
                    return (status, head.to_owned(), body.to_owned());
                }
            }
            let mut part = vec![0; 1 << 16];
            let size = self.tls.read(&mut part).await.unwrap();
            assert_ne!(size, 0, "the node ended the connection");
            self.received.extend_from_slice(&part[..size]);
        }
    }

    /// Requests an event stream, and returns its status.
    pub async fn begin_stream(&mut self, path: &str) -> u16 {
        self.send(&format!("GET {path} HTTP/1.1\r\nhost: a\r\n\r\n")).await;
        let mut part = [0; 12];
        self.tls.read_exact(&mut part).await.unwrap();
        str::from_utf8(&part[9..]).unwrap().parse().unwrap()
    }

    pub async fn post(&mut self, path: &str, body: &[u8]) -> (u16, String, String) {
        self.send(&format!("POST {path} HTTP/1.1\r\nhost: a\r\ncontent-length: {}\r\n\r\n", body.len())).await;
        self.tls.write_all(body).await.unwrap();
        self.tls.flush().await.unwrap();
        self.answer().await
    }

    /// Waits until the node has closed the connection, and ignores what it sends.
    pub async fn ended(&mut self) {
        while matches!(self.tls.read(&mut [0; 1 << 10]).await, Ok(1..)) {}
    }

    /// Reads until this text has arrived, and returns everything read.
    pub async fn read_until(&mut self, end: &str) -> String {
        while !self.received.windows(end.len()).any(|window| window == end.as_bytes()) {
            let mut part = vec![0; 1 << 16];
            let size = self.tls.read(&mut part).await.unwrap();
            assert_ne!(size, 0, "the node ended the connection: {}", String::from_utf8_lossy(&self.received));
            self.received.extend_from_slice(&part[..size]);
        }
        String::from_utf8(std::mem::take(&mut self.received)).unwrap()
    }

    pub async fn put(&mut self, key: u64, body: &str) -> (u16, String, String) {
        self.send(&put(key, body)).await;
        self.answer().await
    }

    pub async fn get(&mut self, path: &str, headers: &str) -> (u16, String, String) {
        self.send(&format!("GET {path} HTTP/1.1\r\nhost: a\r\n{headers}\r\n")).await;
        self.answer().await
    }

    /// Closes the sending direction, with or without a TLS close_notify alert.
    pub async fn say_last(&mut self, goodbye: bool) {
        match goodbye {
            true => self.tls.shutdown().await.unwrap(),
            false => self.tls.get_mut().0.shutdown().await.unwrap(),
        }
    }

    pub async fn is_ended(&mut self) -> bool {
        !matches!(self.tls.read(&mut [0; 16]).await, Ok(1..))
    }
}

pub fn put(key: u64, body: &str) -> String {
    format!("PUT /app/log/{key} HTTP/1.1\r\nhost: a\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}
