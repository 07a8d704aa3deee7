//! Bodies that report their progress to the connection's [`Activity`].

use std::pin::Pin;
use std::task::{Context, Poll};

use axum::BoxError;
use axum::body::{Body, HttpBody};
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use hyper::body::Incoming;
use shoal_budget::Charge;

use crate::BodyMemory;
use crate::activity::{Activity, InUse};

pub(crate) struct RequestBody {
    pub(crate) body: Incoming,
    pub(crate) activity: Activity,
    /// `None` if the body is empty.
    pub(crate) memory: Option<BodyMemory>,
}

impl HttpBody for RequestBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let frame = Pin::new(&mut self.body).poll_frame(cx);
        self.activity.set_body_awaited(frame.is_pending());
        if matches!(frame, Poll::Ready(None)) || self.body.is_end_stream() {
            self.activity.end_body();
        }
        if let (Poll::Ready(Some(Ok(frame))), Some(memory)) = (&frame, &self.memory) {
            memory.receive(frame.data_ref().map_or(0, Bytes::len))?;
        }
        frame.map_err(BoxError::from)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        self.activity.set_body_awaited(false);
    }
}

pub(crate) struct ResponseBody {
    pub(crate) body: Body,
    pub(crate) in_use: InUse,
    /// The charge of a body that is one frame. The frame takes it along, since it outlives the body.
    pub(crate) charge: Option<Charge>,
    /// What the request holds until its response ends.
    pub(crate) _request: (Option<BodyMemory>, Option<Charge>),
}

impl HttpBody for ResponseBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(cx);
        self.in_use.set_unread(frame.is_ready());
        frame.map_ok(|frame| match self.charge.take() {
            Some(charge) => frame.map_data(|bytes| charge.attach(bytes)),
            None => frame,
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
