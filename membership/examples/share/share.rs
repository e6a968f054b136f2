// Registers an instance of a service, and prints each key's owner whenever it changes.
//
//     rustc --edition 2024 share.rs && ./share kv 7000 user:4711 user:4712
//
// It needs Rust 1.100, no crate, and only the agent's Unix sockets. It asks the agent for the owners after each event; to look up
// any key from memory, compute the ring as share.mjs does. The sections are those of LOCAL_API.md.
use std::collections::HashMap;
use std::io::{BufRead, BufReader, Error, ErrorKind, Read, Result, Write};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::{env, net::TcpListener, os::unix::net::UnixStream, path::Path, process, sync::Mutex, thread, time::Duration};

unsafe extern "C" {
    safe fn geteuid() -> u32;
    fn signal(number: i32, handler: extern "C" fn(i32)) -> usize;
}

static IS_STOPPING: AtomicBool = AtomicBool::new(false);
static ME: Mutex<String> = Mutex::new(String::new()); // this instance's name, such as ash/kv/1
static REGISTRATION: Mutex<Option<UnixStream>> = Mutex::new(None);

// Section 1: the agent of this user if there is one, otherwise that of the machine.
fn runtime_dir() -> String {
    let (variable, user) = (|name| env::var(name).ok().filter(|value| !value.is_empty()), geteuid());
    let own = variable("XDG_RUNTIME_DIR").map_or(format!("/tmp/memberd-{user}"), |dir| dir + "/memberd");
    let has_own = user != 0 && Path::new(&own).join("control.sock").exists();
    variable("MEMBERD_RUNTIME_DIR").unwrap_or(if has_own { own } else { "/run/memberd".into() })
}

// Runs a session with the agent again whenever it ends, and prints each new reason for that. A session that works clears the reason.
fn persist(task: &str, mut session: impl FnMut(&str, &mut String) -> Result<()>) {
    let mut last = String::new();
    while !IS_STOPPING.load(SeqCst) {
        let dir = runtime_dir();
        let error = session(&dir, &mut last).err().unwrap_or(ErrorKind::UnexpectedEof.into());
        let reason = match error.kind() {
            ErrorKind::PermissionDenied => "permission denied: this user needs the agent's group".into(),
            ErrorKind::WouldBlock => "the agent has been silent for 5 s".into(),
            ErrorKind::UnexpectedEof => "the agent has stopped".into(),
            _ => error.to_string(),
        };
        if reason != last {
            eprintln!("can't {task} at {dir}: {reason}");
        }
        last = reason;
        thread::sleep(Duration::from_millis(100 + u64::from(process::id()) % 900));
    }
}

fn connect(dir: &str, name: &str) -> Result<UnixStream> {
    let socket = UnixStream::connect(format!("{dir}/{name}"))?;
    socket.set_read_timeout(Some(Duration::from_secs(5)))?;
    Ok(socket)
}

fn bytes(input: &mut impl Read, count: u64) -> Result<Vec<u8>> {
    let mut data = vec![0; count as usize];
    input.read_exact(&mut data).map(|()| data)
}

fn number(input: &mut impl Read, size: u64) -> Result<u64> {
    Ok(bytes(input, size)?.iter().fold(0, |sum, &byte| sum << 8 | u64::from(byte)))
}

// As much of MessagePack as this program needs: a scalar is its text, and a map is a list of keys and values in turn.
#[derive(Default)]
struct Value {
    text: String,
    items: Vec<Value>,
}

impl Value {
    fn decode(input: &mut &[u8]) -> Result<Value> {
        let scalar = |text| Value { text, items: vec![] };
        let (length, count) = match number(input, 1)? {
            tag @ 0x00..=0x7f => return Ok(scalar(tag.to_string())),
            tag @ 0xcc..=0xd3 => return Ok(scalar(number(input, 1 << (tag & 3))?.to_string())),
            tag @ 0xca..=0xcb => return bytes(input, 4 << (tag & 1)).map(|_float| Value::default()),
            tag @ 0xa0..=0xbf => (tag & 31, 0),
            tag @ 0xd9..=0xdb => (number(input, 1 << (tag - 0xd9))?, 0),
            tag @ 0x90..=0x9f => (0, tag & 15),
            tag @ 0xdc..=0xdd => (0, number(input, 2 << (tag & 1))?),
            tag @ 0x80..=0x8f => (0, 2 * (tag & 15)),
            tag @ 0xde..=0xdf => (0, 2 * number(input, 2 << (tag & 1))?),
            _ => (0, 0), // nil, a boolean or a small negative number
        };
        let text = String::from_utf8_lossy(&bytes(input, length)?).into();
        Ok(Value { text, items: (0..count).map(|_| Value::decode(input)).collect::<Result<_>>()? })
    }

    fn get(&self, key: &str) -> &Value {
        static MISSING: Value = Value { text: String::new(), items: Vec::new() };
        self.items.chunks(2).find(|pair| pair[0].text == key).map_or(&MISSING, |pair| &pair[1])
    }
}

fn packed(text: &str) -> Vec<u8> {
    [&[0xdb][..], &(text.len() as u32).to_be_bytes(), text.as_bytes()].concat()
}

// ZMTP 3.0: a greeting of 64 bytes, then frames, of which the first is the command READY.
struct Zmtp(UnixStream);

impl Zmtp {
    fn open(mut socket: UnixStream, kind: &str) -> Result<Zmtp> {
        socket.write_all(&[&b"\xff\0\0\0\0\0\0\0\0\x7f\x03\0NULL"[..], &[0; 48]].concat())?;
        let ready = format!("\x05READY\x0bSocket-Type\0\0\0{}{kind}", kind.len() as u8 as char);
        socket.write_all(&[&[4, ready.len() as u8], ready.as_bytes()].concat())?;
        bytes(&mut socket, 64)?;
        let mut connection = Zmtp(socket);
        connection.frame().map(|_ready| connection)
    }

    fn frame(&mut self) -> Result<Vec<u8>> {
        let is_long = number(&mut self.0, 1)? & 2 != 0;
        let length = number(&mut self.0, if is_long { 8 } else { 1 })?;
        bytes(&mut self.0, length)
    }

    fn receive(&mut self) -> Result<Vec<Value>> {
        Ok(Value::decode(&mut &self.frame()?[..])?.items)
    }

    fn send(&mut self, message: &[u8]) -> Result<()> {
        self.0.write_all(&[&[2][..], &(message.len() as u64).to_be_bytes(), message].concat())
    }

    // Section 2: sends [1, 1, op, arguments], and returns the pages of the result.
    fn ask(&mut self, op: &str, arguments: &[u8]) -> Result<Vec<Value>> {
        self.send(&[&[0x94, 1, 1][..], &packed(op), arguments].concat())?;
        let mut pages = vec![];
        loop {
            let mut reply = self.receive()?;
            pages.push(reply.remove(3));
            match reply[2].text.as_str() {
                "more" => continue,
                "ok" => return Ok(pages),
                _ => return Err(Error::other(pages[0].get("message").text.clone())),
            }
        }
    }
}

// Each event and each heartbeat has the number of the latest event. The owners change only with that number.
fn follow(dir: &str, reason: &mut String, service: &str, keys: &[String], printed: &mut HashMap<String, String>) -> Result<()> {
    let mut events = Zmtp::open(connect(dir, "events.sock")?, "SUB")?;
    let mut control = Zmtp::open(connect(dir, "control.sock")?, "DEALER")?;
    events.send(&[1])?;
    let mut lookup = [vec![0x83], packed("service"), packed(service), packed("replicas"), vec![1], packed("keys"), vec![0xdd]].concat();
    lookup.extend((keys.len() as u32).to_be_bytes().into_iter().chain(keys.iter().flat_map(|key| packed(key))));
    let (mut known, mut warning) = ((0, String::new()), String::new());
    loop {
        let seq = events.receive()?.get(3).and_then(|seq| seq.text.parse::<u64>().ok()).unwrap_or(0);
        let me = ME.lock().unwrap().clone();
        if me.is_empty() || seq <= known.0 && me == known.1 {
            continue;
        }
        // If the ring changes between these two requests, another event follows.
        let snapshot = control.ask("snapshot", &[0x80])?;
        let answers = control.ask("ring_lookup", &lookup)?;
        let instances = snapshot.iter().flat_map(|page| &page.get("members").items).flat_map(|member| &member.get("services").items);
        let addresses: HashMap<_, _> = instances.map(|one| (&one.get("name").text, &one.get("address").text)).collect();
        for answer in answers.iter().flat_map(|page| &page.items) {
            let (key, owner) = (&answer.get("key").text, &answer.get("owner").text);
            let line = match addresses.get(owner) {
                _ if owner.is_empty() => format!("nobody has {key}"),
                _ if *owner == me => format!("I have {key}"),
                Some(address) => format!("{owner} has {key} at {address}"),
                None => continue,
            };
            if printed.insert(key.clone(), line.clone()).as_ref() != Some(&line) {
                println!("{line}");
            }
        }
        let problem = &snapshot[0].get("problem").get("text").text;
        if !problem.is_empty() && *problem != warning {
            eprintln!("the owners may be stale: {problem}");
        }
        (known, warning) = ((snapshot[0].get("seq").text.parse().unwrap_or(0), me), problem.clone());
        reason.clear();
    }
}

// The first string with this name. A crate for JSON would replace this.
fn json_text(json: &str, name: &str) -> Option<String> {
    let rest = json.split_once(&format!("\"{name}\":\""))?.1.replace("\\\\", "\0").replace("\\\"", "\x01");
    Some(rest.split('"').next()?.replace('\0', "\\").replace('\x01', "\""))
}

fn request(mut socket: &UnixStream, op: &str, service: &str, more: &str) -> Result<()> {
    let number: u32 = ME.lock().unwrap().rsplit('/').next().and_then(|last| last.parse().ok()).unwrap_or(0);
    let service = service.replace('\\', "\\\\").replace('"', "\\\"");
    socket.write_all(format!("{{\"op\":\"{op}\",\"service\":\"{service}\",\"number\":{number}{more}}}\n").as_bytes())
}

// Section 6: registers, with the same number after a restart of the agent, and keeps the connection open.
fn register(dir: &str, reason: &mut String, service: &str, port: u16) -> Result<()> {
    let socket = connect(dir, "services.sock")?;
    *REGISTRATION.lock().unwrap() = Some(socket.try_clone()?);
    request(&socket, "serve", service, &format!(",\"port\":{port}"))?;
    for reply in BufReader::new(&socket).lines() {
        let reply = reply?;
        if let Some(text) = json_text(&reply, "error").or(json_text(&reply, "problem")) {
            eprintln!("{text}");
        }
        if reply.contains("\"ok\":false") {
            process::exit(1);
        }
        if let Some(name) = json_text(&reply, "name") {
            *ME.lock().unwrap() = name;
        }
        socket.set_read_timeout(None)?;
        reason.clear();
    }
    Ok(())
}

extern "C" fn on_signal(_: i32) {
    IS_STOPPING.store(true, SeqCst);
}

fn main() -> Result<()> {
    let arguments: &[String] = env::args().collect::<Vec<_>>().leak();
    if arguments.len() < 4 {
        eprintln!("usage: share SERVICE PORT KEY...");
        process::exit(1);
    }
    let (service, keys, mut printed) = (&arguments[1], &arguments[3..], HashMap::new());
    // Your program answers here. It listens before it registers, because requests come at once.
    let listener = TcpListener::bind(format!("0.0.0.0:{}", arguments[2]))?;
    let port = listener.local_addr()?.port();
    thread::spawn(move || listener.incoming().for_each(drop));
    unsafe { (signal(2, on_signal), signal(15, on_signal)) }; // SIGINT and SIGTERM
    thread::spawn(move || persist("register", |dir, reason| register(dir, reason, service, port)));
    thread::spawn(move || persist("follow the ring", |dir, reason| follow(dir, reason, service, keys, &mut printed)));
    while !IS_STOPPING.load(SeqCst) {
        thread::sleep(Duration::from_millis(100));
    }

    // A graceful stop: gives up the keys, and answers for another second, until all clients have the new ring.
    if let Some(socket) = &*REGISTRATION.lock().unwrap() {
        request(socket, "stop", service, "")?;
        thread::sleep(Duration::from_secs(1));
    }
    Ok(())
}
