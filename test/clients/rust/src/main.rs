//! Makes one unary call with raw message bytes, and prints the result. See ../grpc.nightly.system.test.ts.

use bytes::{Buf, BufMut, Bytes};
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::Endpoint;
use tonic::{Request, Status};

struct AsBytes;

impl Codec for AsBytes {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = AsBytes;
    type Decoder = AsBytes;

    fn encoder(&mut self) -> AsBytes {
        AsBytes
    }

    fn decoder(&mut self) -> AsBytes {
        AsBytes
    }
}

impl Encoder for AsBytes {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put(message);
        Ok(())
    }
}

impl Decoder for AsBytes {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}

fn from_hex(text: &str) -> Bytes {
    let digits = |at| u8::from_str_radix(&text[at..at + 2], 16).expect("hex digits");
    (0..text.len()).step_by(2).map(digits).collect()
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [address, method, request, authority @ ..] = &arguments[..] else {
        panic!("ADDRESS METHOD REQUEST [AUTHORITY]");
    };
    let mut endpoint = Endpoint::from_shared(format!("http://{address}"))?;
    if let [authority] = authority {
        endpoint = endpoint.origin(format!("http://{authority}").parse()?);
    }
    let mut client = tonic::client::Grpc::new(endpoint.connect().await?);
    client.ready().await?;
    let path = method.parse()?;
    match client.unary(Request::new(from_hex(request)), path, AsBytes).await {
        Ok(response) => println!("0\n{:x}\n", response.into_inner()),
        Err(status) => println!("{}\n\n{}", status.code() as i32, status.message()),
    }
    Ok(())
}
