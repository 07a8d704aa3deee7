//! Paths from one table to another, which hold from any working directory.

/// Returns the relative path that leads from one folder to another.
pub(crate) fn path_between(start: &str, end: &str) -> String {
    let here = std::env::current_dir().unwrap_or_default();
    let [start, end] = [start, end].map(|folder| follow(&here.join(folder).to_string_lossy(), ""));
    let shared = start.split('/').zip(end.split('/')).take_while(|(one, other)| one == other).count();
    start.split('/').skip(shared).map(|_| "..").chain(end.split('/').skip(shared)).collect::<Vec<_>>().join("/")
}

/// Returns the folder that a relative path leads to. It is never a URL.
pub(crate) fn follow(start: &str, path: &str) -> String {
    let mut parts = Vec::new();
    for part in start.split('/').chain(path.split('/')) {
        match part {
            "" | "." => {}
            ".." if parts.last().is_some_and(|last| *last != "..") => _ = parts.pop(),
            part => parts.push(part),
        }
    }
    format!("{}{}", if start.starts_with('/') { "/" } else { "" }, parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_other_folder_is_found_from_any_working_directory() {
        let path = path_between("./shop/orders", "old/sales");
        for (own, other) in
            [("shop/orders", "old/sales"), ("orders", "../old/sales"), ("/a/shop/orders", "/a/old/sales")]
        {
            assert_eq!(follow(own, &path), other);
        }
    }
}
