// Registers an instance of a service, computes the service's ring, and prints each key's owner whenever it changes.
//
//     mvn -q validate dependency:copy-dependencies && java --sun-misc-unsafe-memory-access=allow -cp 'target/dependency/*' Share.java kv 7000 user:4711
//
// It needs Java 25, Maven 3.10, and only the agent's Unix sockets. Without the option, Java warns that msgpack uses Unsafe.
// The sections are those of LOCAL_API.md; RING.md specifies the ring.
import module java.base;

import com.dynatrace.hash4j.hashing.*;
import com.fasterxml.jackson.databind.*;
import com.sun.net.httpserver.HttpServer;
import org.msgpack.jackson.dataformat.MessagePackFactory;

import static java.nio.charset.StandardCharsets.*;

class Share {
    static final ObjectMapper JSON = new ObjectMapper(), MSGPACK = new ObjectMapper(new MessagePackFactory());
    static final Map<String, String> printed = new HashMap<>();
    static String service;
    static List<String> keys;
    static volatile Ring ring;
    static volatile JsonNode me = JSON.missingNode();  // the agent's reply to `serve`
    static volatile Connection registration;
    static volatile boolean isStopping;

    static void main(String[] arguments) throws Exception {
        if (arguments.length < 3) fail("usage: Share SERVICE PORT KEY...");
        service = arguments[0];
        keys = List.of(arguments).subList(2, arguments.length);
        // Your program answers here. It listens before it registers, because requests come at once.
        HttpServer server = HttpServer.create(new InetSocketAddress(Integer.parseInt(arguments[1])), 0);
        server.start();
        Runtime.getRuntime().addShutdownHook(new Thread(Share::stop));
        new Thread(() -> persist("register", (dir, recovered) -> register(dir, recovered, server.getAddress().getPort()))).start();
        persist("follow the ring", Share::follow);
    }

    static void fail(String reason) {
        System.err.println(reason);
        Runtime.getRuntime().halt(1);
    }

    static void sleep(long milliseconds) {
        new CompletableFuture<>().completeOnTimeout(null, milliseconds, TimeUnit.MILLISECONDS).join();
    }

    // Section 1: the agent of this user if there is one, otherwise that of the machine.
    static String runtimeDir() throws IOException {
        String chosen = System.getenv().getOrDefault("MEMBERD_RUNTIME_DIR", ""), xdg = System.getenv().getOrDefault("XDG_RUNTIME_DIR", "");
        int user = (int) Files.getAttribute(Path.of("/proc/self"), "unix:uid");
        String own = xdg.isEmpty() ? "/tmp/memberd-" + user : xdg + "/memberd";
        return !chosen.isEmpty() ? chosen : user != 0 && new File(own, "control.sock").exists() ? own : "/run/memberd";
    }

    interface Session {
        void run(String dir, Runnable recovered) throws IOException;
    }

    // Runs a session with the agent again whenever it ends, and prints each new reason for that.
    static void persist(String task, Session session) {
        for (var printedReasons = new HashSet<String>(); !isStopping; sleep(ThreadLocalRandom.current().nextInt(100, 1000))) {
            String dir = "";
            try {
                session.run(dir = runtimeDir(), printedReasons::clear);
            } catch (IOException error) {
                String reason = switch (error) {
                    case BindException _ -> "permission denied: this user needs the agent's group";
                    case ClosedChannelException _ -> "the agent has been silent for 5 s";
                    case EOFException _ -> "the agent has stopped";
                    default -> error.getMessage();
                };
                if (printedReasons.add(reason)) System.err.println("can't " + task + " at " + dir + ": " + reason);
            }
        }
    }

    static class Connection implements Closeable {
        final SocketChannel channel;
        final DataInputStream input;

        Connection(String path) throws IOException {
            channel = SocketChannel.open(UnixDomainSocketAddress.of(path));
            input = new DataInputStream(new BufferedInputStream(Channels.newInputStream(channel)));
        }

        // ZMTP 3.0: a greeting of 64 bytes, then frames, of which the first is the command READY. Sends one message.
        Connection zmtp(String type, byte[] message) throws IOException {
            String ready = "\5READY\13Socket-Type\0\0\0" + (char) type.length() + type;
            send(Arrays.copyOf("\377\0\0\0\0\0\0\0\0\177\3\0NULL".getBytes(ISO_8859_1), 64));
            send(("\4" + (char) ready.length() + ready).getBytes(ISO_8859_1));
            within5s(() -> input.readNBytes(64));
            frame();
            send(ByteBuffer.allocate(2 + message.length).put((byte) 0).put((byte) message.length).put(message).array());
            return this;
        }

        byte[] frame() throws IOException {
            return within5s(() -> {
                byte[] body = new byte[(input.readByte() & 2) != 0 ? (int) input.readLong() : input.readUnsignedByte()];
                input.readFully(body);
                return body;
            });
        }

        interface Read<T> {
            T run() throws IOException;
        }

        // A Unix socket has no timeout in Java, so a timer closes it.
        <T> T within5s(Read<T> read) throws IOException {
            var timer = new CompletableFuture<>().orTimeout(5, TimeUnit.SECONDS);
            timer.exceptionally(_ -> { close(); return null; });
            try {
                return read.run();
            } finally {
                timer.complete(null);
            }
        }

        void send(byte[] data) throws IOException {
            channel.write(ByteBuffer.wrap(data));
        }

        void sendLine(Map<String, Object> request) throws IOException {
            send((JSON.writeValueAsString(request) + "\n").getBytes(UTF_8));
        }

        public void close() {
            try {
                channel.close();
            } catch (IOException _) {
                // The connection is of no use either way.
            }
        }
    }

    // Section 4: a snapshot, then each event. A heartbeat or an event shows that the subscription is in effect.
    static void follow(String dir, Runnable recovered) throws IOException {
        var members = new HashMap<String, JsonNode>();
        try (var events = new Connection(dir + "/events.sock")) {
            events.zmtp("SUB", new byte[] {1});
            for (long epoch = -1, seq = 0; ; ) {
                JsonNode message = MSGPACK.readTree(events.frame()), event = message.path(4), problem = JSON.missingNode();
                String kind = message.get(1).asText(), type = event.path("type").asText(), name = event.at("/member/name").asText();
                boolean isSameEpoch = message.path(2).asLong() == epoch;
                if (!List.of("event", "heartbeat").contains(kind) || isSameEpoch && message.get(3).asLong() <= seq) continue;
                if (kind.equals("event") && isSameEpoch && message.get(3).asLong() == ++seq) {
                    if (type.equals("problem")) problem = event;
                    else if (type.equals("forgotten")) members.remove(name);
                    else if (event.has("member")) members.put(name, event.get("member"));
                    else continue;
                } else {  // This is the first message, or an event was missed.
                    JsonNode snapshot = loadSnapshot(dir, members);
                    epoch = snapshot.get("epoch").asLong();
                    seq = snapshot.get("seq").asLong();
                    problem = snapshot.path("problem");
                    recovered.run();
                }
                if (!problem.path("text").asText().isEmpty()) System.err.println("the owners may be stale: " + problem.get("text").asText());
                // All listed instances count, whatever their state: one within its hold time has ended, but owns keys.
                var instances = new HashMap<String, JsonNode>();
                for (JsonNode member : members.values()) {
                    for (JsonNode one : member.get("services")) {
                        if (one.get("service").asText().equals(service)) instances.put(one.get("name").asText(), one);
                    }
                }
                ring = (ring == null ? new Ring(Map.of(), List.of()) : ring).with(instances);
                report();
            }
        }
    }

    // Replaces the members, and returns the snapshot's last page.
    static JsonNode loadSnapshot(String dir, Map<String, JsonNode> members) throws IOException {
        try (var control = new Connection(dir + "/control.sock")) {
            control.zmtp("DEALER", MSGPACK.writeValueAsBytes(List.of(1, 1, "snapshot", Map.of())));
            for (members.clear(); ; ) {
                JsonNode reply = MSGPACK.readTree(control.frame()), page = reply.get(3);
                if (reply.get(2).asText().equals("error")) throw new IOException(page.get("message").asText());
                page.get("members").forEach(member -> members.put(member.get("name").asText(), member));
                if (reply.get(2).asText().equals("ok")) return page;
            }
        }
    }

    record Point(long hash, String name) {}

    // A ring never changes, so any thread may look up owners.
    record Ring(Map<String, JsonNode> instances, List<Point> points) {
        static final Hasher64 POINT = Hashing.xxh3_64(0x6d656d6265726401L), KEY = Hashing.xxh3_64(0x6d656d6265726402L);
        static final Comparator<Point> ORDER = Comparator.comparing(Point::hash, Long::compareUnsigned).thenComparing(Point::name);

        static long pointCount(JsonNode instance) {
            long thousandths = instance == null ? 0 : Math.round(1000 * instance.get("weight").asDouble());
            return thousandths == 0 ? 0 : Math.max(1, (160 * thousandths + 500) / 1000);
        }

        // Hashes only the instances that are new or have a new weight.
        Ring with(Map<String, JsonNode> next) {
            var changed = new HashSet<>(instances.keySet());
            changed.addAll(next.keySet());
            changed.removeIf(name -> pointCount(instances.get(name)) == pointCount(next.get(name)));
            if (changed.isEmpty()) return new Ring(next, points);
            var list = new ArrayList<>(points);
            list.removeIf(point -> changed.contains(point.name));
            for (String name : changed) {
                for (int i = 0; i < pointCount(next.get(name)); i++) {
                    list.add(new Point(POINT.hashStream().putBytes(name.getBytes(UTF_8)).putInt(i).getAsLong(), name));
                }
            }
            list.sort(ORDER);
            return new Ring(next, list);
        }

        // The instance at the first point from the key's hash on; null if the ring is empty.
        JsonNode owner(String key) {
            int next = -1 - Collections.binarySearch(points, new Point(KEY.hashBytesToLong(key.getBytes(UTF_8)), ""), ORDER);
            return points.isEmpty() ? null : instances.get(points.get(next % points.size()).name);
        }
    }

    static synchronized void report() {
        if (ring == null || me.isMissingNode()) return;
        for (String key : keys) {
            JsonNode one = ring.owner(key);
            String line = one == null ? "nobody has " + key
                        : one.get("name").equals(me.get("name")) ? "I have " + key
                        : one.get("name").asText() + " has " + key + " at " + one.get("address").asText();
            if (!line.equals(printed.put(key, line))) IO.println(line);
        }
    }

    // Section 6: registers, with the same number after a restart of the agent, and keeps the connection open.
    static void register(String dir, Runnable recovered, int port) throws IOException {
        try (var connection = new Connection(dir + "/services.sock")) {
            registration = connection;
            connection.sendLine(Map.of("op", "serve", "service", service, "port", port, "number", me.path("number").asInt()));
            var replies = new BufferedReader(new InputStreamReader(connection.input, UTF_8));
            for (String line = connection.within5s(replies::readLine); line != null; line = replies.readLine()) {
                JsonNode reply = JSON.readTree(line);
                if (reply.has("error")) fail(reply.get("error").asText());
                if (reply.has("problem")) System.err.println(reply.get("problem").asText());
                if (reply.has("name")) me = reply;
                recovered.run();
                report();
            }
            throw new EOFException();
        }
    }

    // A graceful stop: gives up the keys, and answers for another second, until all clients have the new ring.
    static void stop() {
        isStopping = true;
        if (me.isMissingNode()) return;
        try {
            registration.sendLine(Map.of("op", "stop", "service", service, "number", me.get("number")));
        } catch (IOException _) {
            System.err.println("can't stop in order: the agent has stopped");
        }
        sleep(1000);
    }
}
