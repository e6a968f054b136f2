// Registers an instance of a service, computes the service's ring, and prints each key's owner whenever it changes.
//
//     npm install && node share.mjs kv 7000 user:4711 user:4712
//
// It needs Node.js 26, and only the agent's Unix sockets. The sections are those of LOCAL_API.md; RING.md specifies the ring.
import fs from 'node:fs';
import http from 'node:http';
import net from 'node:net';
import readline from 'node:readline';
import {setTimeout as sleep} from 'node:timers/promises';
import {decode, encode} from '@msgpack/msgpack';
import {createXXHash3} from 'hash-wasm';

const [service, port, ...keys] = process.argv.slice(2);
if (!keys.length) fail('usage: node share.mjs SERVICE PORT KEY...');

function fail(reason) {
  console.error(reason);
  process.exit(1);
}

// Section 1: the agent of this user if there is one, otherwise that of the machine.
function runtimeDir() {
  const {MEMBERD_RUNTIME_DIR, XDG_RUNTIME_DIR} = process.env, user = process.geteuid();
  const own = XDG_RUNTIME_DIR ? `${XDG_RUNTIME_DIR}/memberd` : `/tmp/memberd-${user}`;
  return MEMBERD_RUNTIME_DIR || (user !== 0 && fs.existsSync(`${own}/control.sock`) ? own : '/run/memberd');
}

// Runs a session with the agent again whenever it ends, and prints each new reason for that.
async function persist(task, session) {
  for (let last; ; await sleep(100 + 900 * Math.random())) {
    const sockets = [], dir = runtimeDir();
    const connect = name => new Promise((resolve, reject) => {
      const socket = net.connect(`${dir}/${name}`, () => resolve(socket)).on('error', reject);
      sockets.push(socket);
    });
    const error = await session(connect, () => last = '').catch(error => error) ?? new Error('the agent has stopped');
    sockets.forEach(socket => socket.destroy());
    const reason = error.code === 'EACCES' ? "permission denied: this user needs the agent's group" : error.message;
    if (reason !== last) console.error(`can't ${task} at ${dir}: ${last = reason}`);
  }
}

// ZMTP 3.0: a greeting of 64 bytes, then frames. Sends one message, and yields those of the agent.
async function* zmtp(socket, type, message) {
  const frame = (flags, body) => Buffer.concat([Buffer.from([flags, body.length]), Buffer.from(body)]);
  socket.setTimeout(5000, () => socket.destroy(new Error('the agent has been silent for 5 s')));
  socket.write('\xff\0\0\0\0\0\0\0\0\x7f\x03\0NULL'.padEnd(64, '\0'), 'latin1');
  socket.write(frame(4, `\x05READY\x0bSocket-Type\0\0\0${String.fromCharCode(type.length)}${type}`));
  let data = Buffer.alloc(0), at = 64;
  for await (const more of socket) {
    data = Buffer.concat([data, more]);
    for (let start; data.length >= (start = at + (data[at] & 2 ? 9 : 2)); at = 0) {
      const end = start + (data[at] & 2 ? data.readUInt32BE(at + 5) : data[at + 1]);
      if (data.length < end) break;
      if (data[at] & 4) socket.write(frame(0, message)); // The agent's READY ends the handshake.
      else yield decode(data.subarray(start, end));
      data = data.subarray(end);
    }
  }
  throw new Error('the agent has stopped');
}

// Section 4: a snapshot, then each event. A heartbeat or an event shows that the subscription is in effect.
async function follow(connect, recovered) {
  let members, epoch, seq;
  const warn = problem => problem.text && console.error(`the owners may be stale: ${problem.text}`);
  for await (const [, kind, itsEpoch, itsSeq, event] of zmtp(await connect('events.sock'), 'SUB', [1])) {
    if (kind !== 'event' && kind !== 'heartbeat' || itsEpoch === epoch && itsSeq <= seq) continue;
    if (kind === 'event' && itsEpoch === epoch && itsSeq === ++seq) {
      if (event.type === 'problem') warn(event);
      if (event.type === 'forgotten') members.delete(event.member.name);
      else if (event.member) members.set(event.member.name, event.member);
      else continue;
    } else { // This is the first message, or an event was missed.
      members = new Map();
      for await (const [, , status, page] of zmtp(await connect('control.sock'), 'DEALER', encode([1, 1, 'snapshot', {}]))) {
        if (status === 'error') throw new Error(page.message);
        page.members.forEach(member => members.set(member.name, member));
        ({epoch, seq} = page);
        if (status === 'ok') { warn(page.problem); break; }
      }
      recovered();
    }
    // All listed instances count, whatever their state: one within its hold time has ended, but owns keys.
    updateRing(members.values().flatMap(member => member.services).filter(one => one.service === service).toArray());
    report();
  }
}

const [pointHasher, keyHasher] = await Promise.all([0x65726401, 0x65726402].map(low => createXXHash3(low, 0x6d656d62)));
const hash = (hasher, data) => BigInt('0x' + hasher.init().update(data).digest());
const compare = (a, b) => a < b ? -1 : a > b ? 1 : 0;
let instances = new Map(), points = []; // The points are sorted by hash, then by name.

// Hashes only the instances that are new or have a new weight.
function updateRing(list) {
  const before = instances;
  instances = new Map(list.map(one => [one.name, one]));
  const changed = new Set(Iterator.concat(before.keys(), instances.keys()).filter(name => before.get(name)?.weight !== instances.get(name)?.weight));
  if (!changed.size) return;
  points = points.filter(point => !changed.has(point.name));
  for (const {name, weight} of list.filter(one => changed.has(one.name) && one.weight > 0)) {
    const data = Buffer.from(name + '\0\0\0\0'), count = Math.max(1, Math.floor((160 * Math.round(1000 * weight) + 500) / 1000));
    for (let i = 0; i < count; i++) {
      data.writeUInt32LE(i, data.length - 4);
      points.push({hash: hash(pointHasher, data), name});
    }
  }
  points.sort((a, b) => compare(a.hash, b.hash) || compare(a.name, b.name));
}

// The instance at the first point from the key's hash on; undefined if the ring is empty.
function owner(key) {
  const value = hash(keyHasher, key);
  let low = 0;
  for (let high = points.length; low < high;) {
    const middle = (low + high) >> 1;
    if (points[middle].hash < value) low = middle + 1; else high = middle;
  }
  return instances.get(points[low % points.length]?.name);
}

let me = {}, registration, isStopping = false;
const printed = new Map();

function report() {
  for (const key of me.name ? keys : []) {
    const one = owner(key);
    const line = !one ? `nobody has ${key}` : one.name === me.name ? `I have ${key}` : `${one.name} has ${key} at ${one.address}`;
    if (line !== printed.get(key)) console.log(line);
    printed.set(key, line);
  }
}

// Section 6: registers, with the same number after a restart of the agent, and keeps the connection open.
async function register(connect, recovered) {
  registration = await connect('services.sock');
  if (isStopping) return;
  registration.write(JSON.stringify({op: 'serve', service, port: server.address().port, number: me.number}) + '\n');
  registration.setTimeout(5000, () => registration.destroy(new Error('the agent has been silent for 5 s')));
  for await (const line of readline.createInterface({input: registration})) {
    const reply = JSON.parse(line);
    if (!reply.ok) fail(reply.error);
    if (reply.problem) console.error(reply.problem);
    if (reply.name) me = reply;
    registration.setTimeout(0);
    recovered();
    if (printed.size || instances.has(me.name)) report();
  }
}

// A graceful stop: gives up the keys, and answers for another second, until all clients have the new ring.
function stop() {
  if (!isStopping && me.name) registration.write(JSON.stringify({op: 'stop', service, number: me.number}) + '\n');
  isStopping = true;
  setTimeout(() => server.close(() => process.exit()), 1000);
}

// Your program answers here. It listens before it registers, because requests come at once.
const server = http.createServer((request, response) => response.writeHead(404, {connection: 'close'}).end()).listen(Number(port), () => {
  process.on('SIGTERM', stop).on('SIGINT', stop);
  persist('register', register);
  persist('follow the ring', follow);
});
