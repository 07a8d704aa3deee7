//! The checksums of objects and of their parts.

use shoal_s3::internals::{Algorithm, Checksum};

fn checksum(algorithm: Algorithm, bytes: &[u8]) -> Checksum {
    let mut hasher = algorithm.hasher();
    hasher.update(bytes);
    hasher.finish()
}

#[test]
fn the_crcs_of_parts_give_that_of_the_whole() {
    let whole = b"the quick brown fox jumps over the lazy dog";
    for algorithm in [Algorithm::Crc32, Algorithm::Crc32c, Algorithm::Crc64Nvme] {
        for cut in [0, 1, 20, whole.len()] {
            let parts = [&whole[..cut], &whole[cut..]].map(|part| (checksum(algorithm, part), part.len() as u64));
            assert_eq!(Checksum::of_full_object(algorithm, &parts), Some(checksum(algorithm, whole)));
        }
    }
}

#[test]
fn a_composite_checksum_is_verified_with_or_without_its_count() {
    let parts = [(checksum(Algorithm::Sha256, &[b'A'; 1024]), 1024)];
    let composite = Checksum::composite(Algorithm::Sha256, &parts);
    let claim = |value: &str| composite.verify(&Checksum { algorithm: Algorithm::Sha256, value: value.into() });
    assert!(claim("Ok6Cs5b96ux6+MWQkJO7UBT5sKPBeXBLwvj/hK89smg=-1").is_ok());
    assert!(claim("Ok6Cs5b96ux6+MWQkJO7UBT5sKPBeXBLwvj/hK89smg=").is_ok());
    assert!(claim("Ok6Cs5b96ux6+MWQkJO7UBT5sKPBeXBLwvj/hK89smg=-2").is_err());
}
