//! The contract of `Objects`, through the real child process, against a real S3 server.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::{fs, thread};

use bytes::Bytes;
use synod_daemon::bucket::{self, ROOTS_FILE, VARIABLES_FILE};
use synod_e2e::{ObjectStorage, StorageMode, synod, wait_until};
use synod_host::Objects;

#[test]
fn objects_keep_their_contract() {
    let storage = ObjectStorage::start();
    let objects = connect(&storage, &storage.url("one/node"), &[]);
    objects.put("a/b", "old".into()).unwrap();
    objects.put("a/b", "hello".into()).unwrap();
    objects.put("a/c/empty", Bytes::new()).unwrap();
    objects.put("ab", "x".into()).unwrap();
    storage.objects("one/node-2").put("other", "y".into()).unwrap();

    for (name, range, expected) in [
        ("a/b", 0..5, "hello"),
        ("a/b", 1..3, "el"),
        ("a/b", 3..9, "lo"),
        ("a/b", 0..u64::MAX, "hello"),
        ("a/b", 2..2, ""),
        ("a/b", 5..9, ""),
        ("a/b", u64::MAX - 1..u64::MAX, ""),
        ("a/c/empty", 0..9, ""),
        ("a/c/empty", 0..0, ""),
    ] {
        assert_eq!(objects.get(name, range.clone()).unwrap(), expected, "{name} {range:?}");
    }
    for range in [0..9, 0..0] {
        assert_eq!(objects.get("missing", range).unwrap_err().kind(), ErrorKind::NotFound);
    }
    for name in ["", "../node-2/other", "/a", "a//b", "a b"] {
        assert_eq!(objects.get(name, 0..9).unwrap_err().kind(), ErrorKind::InvalidInput, "{name}");
    }

    assert_eq!(listed(&*objects, ""), ["a/b 5", "a/c/empty 0", "ab 1"]);
    assert_eq!(listed(&*objects, "a"), ["a/b 5", "a/c/empty 0"]);
    assert_eq!(listed(&*objects, "missing"), [""; 0]);
    assert_eq!(listed(&*storage.objects(""), "one/node-2"), ["one/node-2/other 1"]);
    for _ in 0..2 {
        objects.delete("a/b").unwrap();
    }
    assert_eq!(objects.get("a/b", 0..9).unwrap_err().kind(), ErrorKind::NotFound);

    // S3 lists a thousand objects on each page.
    let direct = storage.objects("many");
    for number in 0..1010 {
        direct.put(&number.to_string(), Bytes::new()).unwrap();
    }
    assert_eq!(direct.list("").unwrap().len(), 1010);
}

#[test]
fn a_slow_upload_delays_no_read() {
    let storage = ObjectStorage::start();
    let objects = connect(&storage, &storage.url("node"), &[]);
    objects.put("small", "hello".into()).unwrap();
    let large: Bytes = (0..=250).collect::<Vec<u8>>().repeat((33 << 20) / 251).into();

    storage.set_mode(StorageMode::Slow);
    let earlier = storage.requests();
    thread::scope(|scope| {
        let upload = scope.spawn(|| objects.put("large", large.clone()));
        wait_until("the upload begins", || (storage.requests() > earlier).then_some(()));
        assert_eq!(objects.get("small", 0..9).unwrap(), "hello");
        assert!(!upload.is_finished());
        storage.set_mode(StorageMode::Healthy);
        upload.join().unwrap().unwrap();
    });
    assert!(objects.get("large", 0..34 << 20).unwrap() == large);
}

#[test]
fn errors_name_their_cause_and_no_credentials() {
    let storage = ObjectStorage::start();
    let url = storage.url("node");
    let https = format!("https://ann:hunter2@localhost:{}", storage.port());
    type Variables<'a> = &'a [(&'a str, &'a str)];
    let rows: [(&str, Variables<'_>, &str); 9] = [
        ("s3://absent/node", &[], "s3://absent does not exist"),
        (&url, &[("AWS_ACCESS_KEY_ID", "hunter2")], "does not know the access key"),
        (&url, &[("AWS_SECRET_ACCESS_KEY", "hunter2")], "rejects the signature"),
        (&url, &[("AWS_SECRET_ACCESS_KEY", "")], "are not usable"),
        (&url, &[("AWS_ACCESS_KEY_ID", ""), ("AWS_SECRET_ACCESS_KEY", "")], "there are no credentials"),
        (&url, &[("AWS_ALLOW_HTTP", "")], "set AWS_ALLOW_HTTP=true"),
        (&url, &[("AWS_ENDPOINT", &https)], "root certificate"),
        (&url, &[("AWS_SESSION_TOKEN", "hunter2\nhunter2")], "s3://bank"),
        ("gs://bank", &[("GOOGLE_SERVICE_ACCOUNT", r#"{"private_key": "hunter2"}"#)], "are not usable"),
    ];
    for (url, changes, cause) in rows {
        let error = connect(&storage, url, changes).get("a", 0..9).unwrap_err();
        let text = format!("{error} {error:?}");
        assert!(text.contains(cause) && error.kind() != ErrorKind::NotFound, "{changes:?}: {text}");
        for secret in ["hunter2", ObjectStorage::ACCESS_KEY_ID, ObjectStorage::SECRET_ACCESS_KEY] {
            assert!(!text.contains(secret), "{text}");
        }
    }
}

#[test]
fn calls_work_again_after_each_fault() {
    let storage = ObjectStorage::start();
    let objects = connect(&storage, &storage.url("node"), &[]);
    objects.put("a", "abcd".into()).unwrap();
    for (mode, read, written) in [
        (StorageMode::Down, Err(ErrorKind::NotConnected), Err(ErrorKind::NotConnected)),
        (StorageMode::Full, Ok("abcd"), Err(ErrorKind::StorageFull)),
        (StorageMode::WrongBytes, Ok("abbd"), Ok(())),
        (StorageMode::ShortBytes, Ok("ab"), Ok(())),
        (StorageMode::Healthy, Ok("abcd"), Ok(())),
    ] {
        storage.set_mode(mode);
        assert_eq!(objects.get("a", 0..9).map_err(|error| error.kind()), read.map(Bytes::from), "{mode:?}");
        assert_eq!(objects.put("b", "x".into()).map_err(|error| error.kind()), written, "{mode:?}");
    }
}

#[test]
fn a_dead_or_hung_process_is_replaced() {
    let storage = ObjectStorage::start();
    let url = storage.url("replaced");
    let objects = connect(&storage, &url, &[]);
    assert_eq!(children_for(&url), [0; 0], "the child starts with the first call");
    // The child must outlive the thread of that call.
    thread::scope(|scope| scope.spawn(|| objects.put("a", "abcd".into())).join().unwrap()).unwrap();
    let first = children_for(&url);
    objects.get("a", 0..9).unwrap();
    assert_eq!(children_for(&url), first);

    synod_tools::kill("-9", first.clone());
    wait_until("the child is reaped", || (!Path::new(&format!("/proc/{}", first[0])).exists()).then_some(()));
    assert_eq!(objects.get("a", 0..9).unwrap(), "abcd");

    // A stopped child and a silent server, side by side, because each takes half a minute.
    synod_tools::kill("-STOP", children_for(&url));
    storage.set_mode(StorageMode::Hanging);
    thread::scope(|scope| {
        let silent = scope.spawn(|| connect(&storage, &storage.url("other"), &[]).get("a", 0..33 << 20).unwrap_err());
        let stopped = objects.get("a", 0..9).unwrap_err();
        assert_eq!(stopped.to_string(), "the process for the bucket did not answer in time");
        assert_eq!(silent.join().unwrap().kind(), ErrorKind::TimedOut);
    });
    storage.set_mode(StorageMode::Healthy);
    assert_eq!(objects.get("a", 0..9).unwrap(), "abcd");

    drop(objects);
    wait_until("no child is left", || children_for(&url).is_empty().then_some(()));
}

#[test]
fn a_node_follows_changes_of_its_files() {
    let storage = ObjectStorage::start();
    let node = tempfile::tempdir().unwrap();
    let options = bucket::Options {
        node: Some(node.path().to_owned()),
        environment: Some(storage.variables()),
        program: Some(synod().to_owned()),
    };
    let objects = bucket::connect_with(&storage.url("node"), options).unwrap();
    let refusal = || objects.put("a", "abcd".into()).unwrap_err().to_string();

    let variables = format!("{}AWS_ENDPOINT=https://localhost:{}\n", storage.variables_file(), storage.port());
    fs::write(node.path().join(VARIABLES_FILE), format!("{variables}AWS_SECRET_ACCESS_KEY=revoked")).unwrap();
    assert!(refusal().contains("archive.crt"), "{}", refusal());
    fs::write(node.path().join(ROOTS_FILE), storage.root_certificate()).unwrap();
    assert!(refusal().contains("rejects the signature"), "{}", refusal());
    fs::write(node.path().join(VARIABLES_FILE), "pasted").unwrap();
    assert!(refusal().contains("archive.env: line 1"), "{}", refusal());
    fs::write(node.path().join(VARIABLES_FILE), variables).unwrap();
    objects.put("a", "abcd".into()).unwrap();
}

/// Connects through the proxy, with these changes to the variables.
fn connect(storage: &ObjectStorage, url: &str, changes: &[(&str, &str)]) -> Arc<dyn Objects> {
    let mut environment = storage.variables();
    environment.extend(changes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
    let options = bucket::Options { node: None, environment: Some(environment), program: Some(synod().to_owned()) };
    bucket::connect_with(url, options).unwrap()
}

fn listed(objects: &dyn Objects, folder: &str) -> Vec<String> {
    let mut lines: Vec<_> = objects.list(folder).unwrap().iter().map(|(name, size)| format!("{name} {size}")).collect();
    lines.sort();
    lines
}

/// The children of this process that serve `url`.
fn children_for(url: &str) -> Vec<u32> {
    let parent = format!("PPid:\t{}\n", std::process::id());
    let all = fs::read_dir("/proc").unwrap().filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let has = |pid: u32, file: &str, text: &str| {
        fs::read_to_string(format!("/proc/{pid}/{file}")).is_ok_and(|content| content.contains(text))
    };
    all.filter(|pid| has(*pid, "status", &parent) && has(*pid, "cmdline", url)).collect()
}
