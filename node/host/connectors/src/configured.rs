//! What each kind of connector implements.

use futures::future::{BoxFuture, FutureExt, ready};
use shoal_ports::{Offsets, RecordReader, RowWriter};
use shoal_remote::Dialer;
use shoal_types::{Error, Result};

/// A connector with the options of one source or sink.
pub(crate) trait ConfiguredConnector: Send {
    /// What it dials first.
    fn urls(&self) -> &[String];

    fn read(self: Box<Self>, _: Dialer, _from: Offsets) -> BoxFuture<'static, Result<Box<dyn RecordReader>>> {
        ready(Err(Error::bug("a sink's connector was asked to read"))).boxed()
    }

    /// See [`Connector::release`](shoal_ports::Connector::release).
    fn release(self: Box<Self>, _: Dialer) -> BoxFuture<'static, Result<()>> {
        ready(Ok(())).boxed()
    }

    fn write(self: Box<Self>, _: Dialer) -> BoxFuture<'static, Result<Box<dyn RowWriter>>> {
        ready(Err(Error::bug("a source's connector was asked to write"))).boxed()
    }
}
