//! Frames of the exchanges between nodes: a size as a little-endian `u32`, then that many bytes.

use std::io;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use zeroize::Zeroizing;

/// Writes the size of `bytes`, and `bytes`.
///
/// # Errors
/// If the connection fails.
pub async fn write_frame<S: AsyncWrite + Unpin>(io: &mut S, bytes: &[u8]) -> io::Result<()> {
    io.write_u32_le(u32::try_from(bytes.len()).expect("blocks and keys are far below 4 GiB")).await?;
    io.write_all(bytes).await?;
    io.flush().await
}

/// Reads what [`write_frame`] has written. It may contain keys.
///
/// # Errors
/// If the connection fails, or the frame is larger than `size_max`.
pub async fn read_frame<S: AsyncRead + Unpin>(io: &mut S, size_max: usize) -> io::Result<Zeroizing<Vec<u8>>> {
    let mut bytes = Zeroizing::new(vec![0; read_size(io, size_max).await?]);
    io.read_exact(&mut bytes).await?;
    Ok(bytes)
}

/// Like [`read_frame`] for long streams without keys. It reuses the memory of `buffer`, and neither clears nor erases it: that
/// took about half of the receiver's time in a copy.
pub async fn read_frame_into<S: AsyncRead + Unpin>(
    io: &mut S,
    size_max: usize,
    buffer: &mut BytesMut,
) -> io::Result<Bytes> {
    let size = read_size(io, size_max).await?;
    buffer.reserve(size);
    let mut frame = io.take(size as u64);
    while buffer.len() < size {
        if frame.read_buf(buffer).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(buffer.split().freeze())
}

async fn read_size<S: AsyncRead + Unpin>(io: &mut S, size_max: usize) -> io::Result<usize> {
    let size = io.read_u32_le().await? as usize;
    if size > size_max { Err(io::Error::new(io::ErrorKind::InvalidData, "the message is too large")) } else { Ok(size) }
}
