//! Buckets in the names of hosts.

use shoal_s3::internals::Hosts;

#[test]
fn only_a_name_below_one_of_the_peers_has_a_bucket() {
    let hosts = Hosts::new(&["mesh.example".into(), "one.mesh.example".into()]);
    for host in ["a.b.localhost:9000", "a.b.Mesh.Example.", "a.b.one.mesh.example", "a.b.s3.mesh.example:443"] {
        assert_eq!(hosts.bucket_before_name(host), Some("a.b"), "{host}");
    }
    for host in ["localhost", "s3.localhost", "one.mesh.example", "a.other.example", "amesh.example", "[::1]:9"] {
        assert_eq!(hosts.bucket_before_name(host), None, "{host}");
    }
}
