//! `Config`.

use prost::Message;

use super::{Text, Texts, UserContext};

#[derive(Clone, Message)]
pub(crate) struct ConfigRequest {
    #[prost(string, tag = "1")]
    pub session_id: String,
    #[prost(message, optional, tag = "2")]
    pub user_context: Option<UserContext>,
    #[prost(string, optional, tag = "8")]
    pub observed_session_id: Option<String>,
    #[prost(message, optional, tag = "3")]
    pub operation: Option<Operation>,
}

#[derive(Clone, Message)]
pub(crate) struct Operation {
    #[prost(message, optional, tag = "1")]
    pub set: Option<Pairs>,
    #[prost(message, optional, tag = "2")]
    pub get: Option<Texts>,
    #[prost(message, optional, tag = "3")]
    pub get_with_default: Option<Pairs>,
    #[prost(message, optional, tag = "4")]
    pub get_option: Option<Texts>,
    #[prost(message, optional, tag = "5")]
    pub get_all: Option<Text>,
    #[prost(message, optional, tag = "6")]
    pub unset: Option<Texts>,
    #[prost(message, optional, tag = "7")]
    pub is_modifiable: Option<Texts>,
}

#[derive(Clone, Message)]
pub(crate) struct Pairs {
    #[prost(message, repeated, tag = "1")]
    pub pairs: Vec<KeyValue>,
}

#[derive(Clone, Message)]
pub(crate) struct KeyValue {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(string, optional, tag = "2")]
    pub value: Option<String>,
}

#[derive(Clone, Message)]
pub(crate) struct ConfigResponse {
    #[prost(string, tag = "1")]
    pub session_id: String,
    #[prost(string, tag = "4")]
    pub server_side_session_id: String,
    #[prost(message, repeated, tag = "2")]
    pub pairs: Vec<KeyValue>,
    #[prost(string, repeated, tag = "3")]
    pub warnings: Vec<String>,
}
