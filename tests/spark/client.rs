//! A client of Spark Connect that runs SQL, with the few fields of the protocol that this takes.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;

use arrow::array::RecordBatch;
use arrow::ipc::reader::StreamReader;
use bytes::{Buf, Bytes};
use hyper::Request;
use hyper::body::Body;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::net::TcpStream;
use tonic::{Code, Status};

use crate::mesh::PATIENCE;

pub(super) struct SparkSession {
    sender: SendRequest<axum::body::Body>,
    url: String,
    id: String,
}

pub(super) struct SparkAnswer {
    /// The names of the columns, which may repeat. Those of the batches do not.
    pub names: Vec<String>,
    pub batches: Vec<RecordBatch>,
}

#[derive(Debug)]
pub(super) struct SparkError {
    /// Spark's class of the error, or else the name of its exception.
    pub condition: String,
    pub message: String,
}

impl SparkSession {
    /// Connects to `HOST:PORT`. Each number is a session of its own.
    pub(super) async fn connect(address: &str, number: usize) -> Self {
        let socket = TcpStream::connect(address).await.unwrap();
        socket.set_nodelay(true).unwrap();
        let (sender, connection) = handshake(TokioExecutor::new(), TokioIo::new(socket)).await.unwrap();
        tokio::spawn(connection);
        let url = format!("http://{address}/spark.connect.SparkConnectService/ExecutePlan");
        Self { sender, url, id: format!("00000000-0000-4000-8000-{number:012}") }
    }

    /// Does what `spark.sql(text).collect()` does: sends a command, and reads the relation that it gives.
    pub(super) async fn sql(&mut self, text: &str) -> Result<SparkAnswer, SparkError> {
        let command = Some(Command { sql_command: Some(SqlCommand { sql: text.into() }) });
        let responses = self.execute(Plan { root: None, command }).await?;
        let root = responses.into_iter().find_map(|response| response.sql_command_result).map(|it| it.relation);
        let mut answer = SparkAnswer { names: Vec::new(), batches: Vec::new() };
        for response in self.execute(Plan { root, command: None }).await? {
            let columns = response.schema.into_iter().flat_map(|schema| schema.r#struct).flat_map(|row| row.fields);
            answer.names.extend(columns.map(|column| column.name));
            if let Some(stream) = response.arrow_batch {
                answer.batches.extend(StreamReader::try_new(&stream.data[..], None).unwrap().map(Result::unwrap));
            }
        }
        Ok(answer)
    }

    async fn execute(&mut self, plan: Plan) -> Result<Vec<ExecutePlanResponse>, SparkError> {
        let message = ExecutePlanRequest { session_id: self.id.clone(), plan: Some(plan) }.encode_to_vec();
        let (status, mut body) = tokio::time::timeout(PATIENCE, self.call(&message)).await.unwrap();
        if status.code() != Code::Ok {
            return Err(SparkError::of(&status));
        }
        let mut responses = Vec::new();
        while body.has_remaining() {
            assert_eq!(body.get_u8(), 0, "a message is compressed");
            let length = body.get_u32() as usize;
            responses.push(ExecutePlanResponse::decode(body.split_to(length)).unwrap());
        }
        Ok(responses)
    }

    /// Makes one gRPC call. Each message has a flag for compression and its length in front.
    async fn call(&mut self, message: &[u8]) -> (Status, Bytes) {
        let framed = [&[0], &(message.len() as u32).to_be_bytes()[..], message].concat();
        let request = Request::post(&self.url).header("content-type", "application/grpc").header("te", "trailers");
        let (head, mut body) =
            self.sender.send_request(request.body(framed.into()).unwrap()).await.unwrap().into_parts();
        let (mut headers, mut bytes) = (head.headers, Vec::new());
        while let Some(frame) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
            match frame.unwrap().into_data() {
                Ok(data) => bytes.extend(data),
                Err(trailers) => headers.extend(trailers.into_trailers().unwrap()),
            }
        }
        (Status::from_header_map(&headers).unwrap(), bytes.into())
    }
}

impl SparkError {
    fn of(status: &Status) -> Self {
        let details = RpcStatus::decode(status.details()).unwrap().details;
        let info = details.into_iter().find_map(|detail| detail.value).unwrap_or_default();
        let condition = match info.metadata.get("errorClass") {
            Some(class) => class.split('.').next(),
            None => info.reason.rsplit('.').next(),
        };
        Self { condition: condition.unwrap().into(), message: status.message().into() }
    }
}

macro_rules! messages {
    ($($name:ident { $($field:ident: $of:ty = ($($encoding:tt)*)),* })*) => {$(
        #[derive(Message)]
        struct $name {
            $(#[prost($($encoding)*)] $field: $of),*
        }
    )*};
}

messages! {
    ExecutePlanRequest { session_id: String = (string, tag = "1"), plan: Option<Plan> = (message, tag = "3") }
    Plan { root: Option<Bytes> = (bytes = "bytes", optional, tag = "1"), command: Option<Command> = (message, tag = "2") }
    Command { sql_command: Option<SqlCommand> = (message, tag = "5") }
    SqlCommand { sql: String = (string, tag = "1") }

    ExecutePlanResponse {
        arrow_batch: Option<ArrowBatch> = (message, tag = "2"),
        sql_command_result: Option<SqlCommandResult> = (message, tag = "5"),
        schema: Option<DataType> = (message, tag = "7")
    }
    ArrowBatch { data: Bytes = (bytes = "bytes", tag = "2") }
    SqlCommandResult { relation: Bytes = (bytes = "bytes", tag = "1") }
    DataType { r#struct: Option<Struct> = (message, tag = "21") }
    Struct { fields: Vec<StructField> = (message, repeated, tag = "1") }
    StructField { name: String = (string, tag = "1") }

    RpcStatus { details: Vec<Any> = (message, repeated, tag = "3") }
    Any { value: Option<ErrorInfo> = (message, tag = "2") }
    ErrorInfo {
        reason: String = (string, tag = "1"),
        metadata: BTreeMap<String, String> = (btree_map = "string, string", tag = "3")
    }
}
