//! Answers one gRPC call with a function from its messages to a stream of answers.

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use futures::future::{BoxFuture, Ready, ready};
use futures::stream;
use futures::{Stream, TryFutureExt, TryStreamExt};
use prost::Message;
use shoal_listener::BodyMemory;
use shoal_types::{Error, Result};
use tonic::server::{Grpc, StreamingService};
use tonic::{Code, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::exception::{ErrorReporter, retry_if_cut_off};

/// The largest message, as in Spark and its clients.
pub(crate) const MESSAGE_BYTES_MAX: usize = 128 << 20;

/// A call whose body is not yet read.
pub(crate) struct GrpcCall {
    pub request: Request,
    pub reporter: ErrorReporter,
}

type Reply = BoxFuture<'static, Response>;

/// The messages that a client sends in one call.
pub(crate) struct RequestStream<T>(Streaming<T>, Option<BodyMemory>);

impl<T> RequestStream<T> {
    pub(crate) async fn next(&mut self) -> Result<Option<T>> {
        self.0.message().await.map_err(|status| match status.code() {
            _ if let Some(refusal) = self.1.as_ref().and_then(BodyMemory::refusal) => retry_if_cut_off(refusal),
            Code::OutOfRange => Error::invalid(
                format!("the request is larger than {} MiB", MESSAGE_BYTES_MAX >> 20),
                "put large data into a file, and read that",
            ),
            _ => Error::invalid(format!("the request cannot be read: {}", status.message()), ""),
        })
    }

    pub(crate) async fn first(&mut self) -> Result<T> {
        self.next().await?.ok_or_else(|| Error::invalid("the call has no request", ""))
    }
}

impl GrpcCall {
    pub(crate) fn unary<In, Out, F>(self, answer: impl FnOnce(In) -> F + Send + 'static) -> Reply
    where
        In: Message + Default + 'static,
        Out: Message + 'static,
        F: Future<Output = Result<Out>> + Send + 'static,
    {
        self.client_streaming(|mut requests| async move { answer(requests.first().await?).await })
    }

    pub(crate) fn client_streaming<In, Out, F>(
        self,
        answer: impl FnOnce(RequestStream<In>) -> F + Send + 'static,
    ) -> Reply
    where
        In: Message + Default + 'static,
        Out: Message + 'static,
        F: Future<Output = Result<Out>> + Send + 'static,
    {
        self.streaming(|requests| stream::once(answer(requests)))
    }

    pub(crate) fn server_streaming<In, Out, F, S>(self, answer: impl FnOnce(In) -> F + Send + 'static) -> Reply
    where
        In: Message + Default + 'static,
        Out: Message + 'static,
        F: Future<Output = Result<S>> + Send + 'static,
        S: Stream<Item = Result<Out>> + Send + 'static,
    {
        self.streaming(|mut requests| async move { answer(requests.first().await?).await }.try_flatten_stream())
    }

    fn streaming<In, Out, S>(self, answer: impl FnOnce(RequestStream<In>) -> S + Send + 'static) -> Reply
    where
        In: Message + Default + 'static,
        Out: Message + 'static,
        S: Stream<Item = Result<Out>> + Send + 'static,
    {
        let Self { request, reporter } = self;
        let memory = request.extensions().get::<BodyMemory>().cloned();
        let answer =
            move |requests| answer(RequestStream(requests, memory)).map_err(move |error| reporter.status(error));
        let mut grpc = Grpc::new(ProstCodec::<Out, In>::default())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        Box::pin(async move { grpc.streaming(OneCallService(Some(answer)), request).await.map(Body::new) })
    }
}

struct OneCallService<F>(Option<F>);

impl<In, Out, F, S> StreamingService<In> for OneCallService<F>
where
    F: FnOnce(Streaming<In>) -> S,
    S: Stream<Item = Result<Out, Status>>,
{
    type Response = Out;
    type ResponseStream = S;
    type Future = Ready<Result<tonic::Response<Self::ResponseStream>, Status>>;

    fn call(&mut self, request: tonic::Request<Streaming<In>>) -> Self::Future {
        let answer = self.0.take().ok_or_else(|| Status::internal("a call is answered twice"));
        ready(answer.map(|answer| tonic::Response::new(answer(request.into_inner()))))
    }
}
