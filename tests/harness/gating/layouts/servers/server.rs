// The same protocol as server.py.
use std::io::{Read, Write};
use std::{env, fs, net::TcpListener};

fn reply(words: &[&str], is_broken: bool) -> String {
    let path = format!("{}/key-{}", env::var("SPLITBRAIN_DATA").unwrap(), words[0]);
    if words.len() == 1 {
        return fs::read_to_string(&path).unwrap_or("none".into());
    }
    let temporary = format!("{path}.new");
    fs::write(&temporary, if is_broken { "-1" } else { words[1] }).unwrap();
    fs::rename(temporary, path).unwrap();
    "ok".into()
}

pub fn serve(mut total: u32) {
    total += fs::read_to_string("kv.conf").unwrap().trim().parse::<u32>().unwrap();
    let listener = TcpListener::bind(env::args().nth(1).unwrap() + ":9000").unwrap();
    loop {
        let (mut connection, _) = listener.accept().unwrap();
        let mut request = [0; 100];
        let size = connection.read(&mut request).unwrap_or(0);
        let words: Vec<_> = std::str::from_utf8(&request[..size]).unwrap().split_whitespace().collect();
        if !words.is_empty() {
            let _ = connection.write_all(reply(&words, total % 2 == 1).as_bytes());
        }
    }
}
