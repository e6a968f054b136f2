#include "membership/addons/failover/store/etcd_gateway.hpp"

#include <algorithm>
#include <array>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <random>
#include <string_view>
#include <sys/socket.h>
#include <tuple>
#include <utility>

#include <nlohmann/json.hpp>

#include "membership/addons/failover/store/store_file.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/local_protocol.hpp"

namespace memberd::failover {
namespace {

constexpr auto kTransient = EtcdMeaning::Transient;
constexpr auto kRefused = EtcdMeaning::Refused;

constexpr const char* kPage = "<page>";  // stands for each page of a web server
constexpr const char* kNoEtcd = "no etcd answers there, only a web server or a proxy";
constexpr const char* kForBoth =
    "its JSON gateway can't connect to it: perhaps its own certificate is for servers only, and "
    "needs the extended key usages serverAuth and clientAuth";
constexpr const char* kForeignData =
    "its machines have different data, so it refuses everything: see \"Data Corruption\" in etcd's "
    "documentation";

constexpr std::array kEtcdAnswers{
    EtcdAnswer{0, kPage, kTransient, kNoEtcd},
    EtcdAnswer{200, "", EtcdMeaning::Done, ""},

    EtcdAnswer{0, "not supported for learner", EtcdMeaning::Learner, ""},

    EtcdAnswer{0, "user name is empty", EtcdMeaning::Login, ""},
    EtcdAnswer{0, "invalid auth token", EtcdMeaning::Login, ""},
    EtcdAnswer{0, "revision of auth store is old", EtcdMeaning::Login, ""},
    EtcdAnswer{0, "revision in header is old", EtcdMeaning::Login, ""},  // before 3.5.1
    EtcdAnswer{0, "authentication failed", kRefused, ""},
    EtcdAnswer{0, "authentication is not enabled", kRefused, ""},
    EtcdAnswer{0, "permission denied", kRefused,
               "its user may not read and write all keys that begin with memberd/failover/, or "
               "with the address's prefix"},

    // Errors of an etcd that is busy, has no leader, or has just started or stopped.
    EtcdAnswer{0, "too many requests", kTransient, ""},
    EtcdAnswer{0, "request timed out", kTransient, ""},
    EtcdAnswer{0, "no leader", kTransient, ""},
    EtcdAnswer{0, "leader changed", kTransient, ""},
    EtcdAnswer{0, "not leader", kTransient, ""},
    EtcdAnswer{0, "server stopped", kTransient, ""},
    EtcdAnswer{0, "not capable", kTransient, ""},
    EtcdAnswer{0, "request canceled", kTransient, ""},
    EtcdAnswer{0, "deadline exceeded", kTransient, ""},
    EtcdAnswer{0, "unhealthy cluster", kTransient, ""},

    EtcdAnswer{0, "database space exceeded", kRefused, ""},
    EtcdAnswer{0, "corrupt cluster", kRefused, kForeignData},
    // A compacted revision is no lasting error: the next request reads the current one.
    EtcdAnswer{0, "revision has been compacted", kTransient, ""},
    EtcdAnswer{0, "is a future revision", kTransient, ""},
    EtcdAnswer{0, "request is too large", kRefused, ""},
    EtcdAnswer{0, "too many operations", kRefused, ""},
    EtcdAnswer{0, "duplicate key", kRefused, ""},

    // Errors of etcd membership changes. The transient ones mean that another machine has made the
    // change, or that an earlier answer was lost. So the caller lists etcd's members again.
    EtcdAnswer{0, "member ID already exist", kTransient, ""},
    EtcdAnswer{0, "Peer URLs already exists", kTransient, ""},
    EtcdAnswer{0, "member not found", kTransient, ""},
    EtcdAnswer{0, "too many learner members", kTransient, ""},
    EtcdAnswer{0, "can only promote a learner member", kTransient, ""},  // or it isn't ready
    EtcdAnswer{0, "not enough started members", kRefused, ""},
    EtcdAnswer{0, "member URLs are invalid", kRefused, ""},
    EtcdAnswer{0, "cluster ID mismatch", kRefused, "it belongs to another store"},

    // etcdctl doesn't need the gateway, so users may meet these first.
    EtcdAnswer{404, "404 page not found", kRefused,
               "its JSON gateway is off: add 'enable-grpc-gateway: true' to its configuration "
               "file. Or it is older than etcd 3.4"},
    EtcdAnswer{0, "CommonName of client", kRefused,
               "its JSON gateway refuses certificates with a Common Name: use one that has none"},
    EtcdAnswer{0, "tls: bad certificate", kRefused, kForBoth},
    EtcdAnswer{0, "connection closed", kTransient, kForBoth},  // or it is just starting
    EtcdAnswer{0, "Host header was unrecognized", kRefused,
               "it doesn't know itself by this name: add the name to its --host-whitelist"},
    EtcdAnswer{0, "HTTP request to an HTTPS server", kRefused,
               "it wants TLS: write etcds:// instead of etcd://"},

    // Fallbacks by HTTP status alone, for a newer etcd's reworded errors and a proxy's empty ones.
    EtcdAnswer{404, "", kTransient, kNoEtcd},
    EtcdAnswer{429, "", kTransient, "it is busy"},
    EtcdAnswer{499, "", kTransient, ""},
    EtcdAnswer{500, "", kTransient, ""},
    EtcdAnswer{501, "", kRefused, "this version of etcd doesn't know the request"},
    EtcdAnswer{502, "", kTransient, "a proxy doesn't reach it"},
    EtcdAnswer{503, "", kTransient, ""},
    EtcdAnswer{504, "", kTransient, ""},
};

constexpr EtcdAnswer kUnknownToTable{};

// The error text in an answer's body.
std::string error_in(int status, const std::string& text) {
    constexpr std::size_t kWordsMax = 500;
    if (status == 200 && text.starts_with('{')) {
        return "";
    }
    const Document document = parse_json(text);
    if (document.is_object()) {
        // The field is called `message` since etcd 3.6.
        const std::string message = text_at(document, "message");
        return message.empty() ? text_at(document, "error") : message;
    }
    const bool is_page = status == 200 || text.contains('<');
    return is_page ? kPage : text.substr(0, kWordsMax);
}

const EtcdAnswer& row_for(int status, const std::string& error) {
    const auto* const row = std::ranges::find_if(kEtcdAnswers, [&](const EtcdAnswer& each) {
        return (each.status == 0 || each.status == status) && error.contains(each.error);
    });
    return row == kEtcdAnswers.end() ? kUnknownToTable : *row;
}

// How often the timeouts double while no endpoint answers. The TLS handshake counts as connecting,
// and is slow on a busy store.
constexpr std::size_t kConnectDoublings = 6;
constexpr std::size_t kAnswerDoublings = 3;

std::string words_of_tls_error(CURLcode code, const char* details) {
    switch (code) {
        case CURLE_SSL_CACERT_BADFILE:
            return "the authorities in `ca` can't be read";
        case CURLE_PEER_FAILED_VERIFICATION:
            return "its certificate is for another name, or not from an authority in `ca`";
        case CURLE_SSL_CERTPROBLEM:
            return std::string("the certificate `cert` can't be used: ") + details;
        case CURLE_SSL_CONNECT_ERROR:
            return "no TLS connection: it may be busy, use no TLS, or refuse this certificate";
        default:
            return "";
    }
}

// Lets libcurl connect if `may_connect` says so. Allows one SYN retry, so that connect() fails
// after 3 s. With more, the kernel's growing backoff would notice late that the network works
// again.
int prepare_socket(void* may_connect, curl_socket_t socket, curlsocktype) {
    const int retries = 1;
    ::setsockopt(socket, IPPROTO_TCP, TCP_SYNCNT, &retries, sizeof retries);
    return (*static_cast<std::function<bool()>*>(may_connect))() ? CURL_SOCKOPT_OK
                                                                 : CURL_SOCKOPT_ERROR;
}

void prepare_for_etcd(HttpExchange& exchange,
                      const StoreAddress& address,
                      const std::string& token) {
    exchange.add_header("Expect:");  // Sends the body at once.
    if (address.has_no_users) {
        // Omit the Accept header, by which etcd recognises a gateway request. It would log a
        // warning for each one, that it doesn't take the certificate's name as a user name.
        exchange.add_header("Accept:");
    }
    if (!token.empty()) {
        exchange.add_header("Authorization: " + token);
    }
    exchange.set(CURLOPT_HTTP_VERSION, CURL_HTTP_VERSION_1_1);
    exchange.may_repeat = false;  // etcd may have carried it out.
    exchange.words_of_error = words_of_tls_error;
}

// Passes the complete lines of `text` to the reader, and removes them. False if it wants no more.
bool read_messages(std::string& text, const EtcdGateway::Reader& read) {
    for (std::size_t end = text.find('\n'); end != std::string::npos; end = text.find('\n')) {
        if (!read(parse_json(std::string_view(text).substr(0, end)))) {
            return false;
        }
        text.erase(0, end + 1);
    }
    return true;
}

// Classifies etcd's reply. A stream's body has already gone to `read`, so status 200 is enough.
EtcdMeaning meaning_of(const Reply& reply, const EtcdGateway::Reader& read) {
    if (reply.status == 0 || (reply.status == 200 && !reply.problem.empty())) {
        return EtcdMeaning::Transient;
    }
    return read && reply.status == 200 ? EtcdMeaning::Done
                                       : etcd_answer_of(reply.status, reply.text).meaning;
}

// An answer as a message. Empty if the request succeeded.
std::string words_of_etcd(int status, const std::string& text) {
    const std::string error = error_in(status, text);
    const EtcdAnswer& answer = row_for(status, error);
    if (answer.meaning == EtcdMeaning::Done) {
        return "";
    }
    return *answer.words != '\0' ? answer.words
           : !error.empty()      ? error
                                 : "HTTP status " + std::to_string(status);
}

// The id of the store that has answered. Empty: unknown.
std::string store_id_in(const std::string& text) {
    constexpr std::string_view kField = "\"cluster_id\":\"";
    const std::size_t found = text.find(kField);
    if (found == std::string::npos) {
        return "";
    }
    const std::size_t begin = found + kField.size();
    const std::string id = text.substr(begin, text.find('"', begin) - begin);
    return id == "0" ? "" : id;
}

}  // namespace

std::span<const EtcdAnswer> etcd_answers() {
    return kEtcdAnswers;
}

const EtcdAnswer& etcd_answer_of(int status, const std::string& text) {
    return row_for(status, error_in(status, text));
}

Endpoints::Endpoints(std::vector<std::string> all, std::size_t first)
    : all_(std::move(all)),
      present_(first) {}

void Endpoints::use_next() {
    if (++asked_count_ > 2 * (all_.size() - std::min(avoided_.size(), all_.size()))) {
        answered();
    }
    asked_.insert(present());
    do {
        present_ = (present_ + 1) % all_.size();
    } while (avoided_.contains(present()));
}

void Endpoints::avoid() {
    avoided_.insert(present());
    asked_count_ = 0;
    if (std::ranges::all_of(all_, [this](const auto& each) { return avoided_.contains(each); })) {
        answered();
    }
    use_next();
}

std::string Endpoints::answered(const std::string& store) {
    avoided_.clear();
    asked_count_ = 0;
    if (store.empty()) {
        return "";
    }
    store_[present()] = store;
    std::string other;
    std::size_t same_count = 0;
    for (const auto& [endpoint, id] : store_) {
        same_count += id == store ? 1 : 0;
        other = id == store ? other : endpoint;
    }
    return 2 * same_count > store_.size() ? "" : other;
}

bool Endpoints::has_unasked() const {
    return std::ranges::any_of(
        all_, [this](const auto& each) { return each != present() && !asked_.contains(each); });
}

void Endpoints::follow(std::vector<std::string> found) {
    if (found.empty() || found == all_) {
        return;
    }
    const auto same = std::ranges::find(found, present());
    present_ = same == found.end() ? 0 : static_cast<std::size_t>(same - found.begin());
    all_ = std::move(found);
    std::erase_if(store_,
                  [this](const auto& each) { return !std::ranges::contains(all_, each.first); });
    answered();
}

EtcdGateway::EtcdGateway(const StoreAddress& address, NameCache& names)
    : address_(address),
      endpoints_(address.endpoints,
                 std::random_device()() % address.endpoints.size()),  // not the same for all
      names_(names) {}

void EtcdGateway::use_next_endpoint() {
    endpoints_.use_next();
    needs_connection_ = true;
}

void EtcdGateway::use_unasked_endpoint() {
    if (endpoints_.has_unasked()) {
        use_next_endpoint();
    }
}

// Reads the TLS files for each new connection, and only then. So a renewed certificate is used, and
// an open connection depends neither on a disk nor on files that are just being replaced.
Reply EtcdGateway::ask_present(const Request& request) {
    if (address_.ask) {
        Reply made_up = address_.ask(endpoints_.present(), request.path, request.body);
        if (request.read && made_up.status == 200) {
            read_messages(made_up.text, request.read);
        }
        return made_up;
    }
    std::optional<Reply> reply = needs_connection_ ? std::nullopt : send(request, Connection::Open);
    if (!reply) {
        const Status read = read_tls_files();
        needs_connection_ = !read;
        reply = read ? send(request, Connection::New) : Reply{0, "", read.error().text};
    }
    return *std::move(reply);
}

Status EtcdGateway::read_tls_files() {
    const bool has_key_file = !address_.certificate.empty() && !address_.key.empty();
    TlsFiles files;
    for (const auto& [path, what, bytes] :
         {std::tuple(address_.authority, "the authorities", &files.authorities),
          std::tuple(address_.certificate, "the certificate", &files.certificate),
          std::tuple(has_key_file ? address_.key : "", "the certificate's key", &files.key)}) {
        Result<std::string> text = path.empty() ? std::string() : read_store_file(path, what);
        if (!text) {
            return text.error();
        }
        *bytes = *std::move(text);
    }
    tls_ = std::move(files);
    return {};
}

// Returns nothing only for Connection::Open, if there is no such connection. Nothing was sent then.
std::optional<Reply> EtcdGateway::send(const Request& request, Connection connection) {
    const std::string& endpoint = endpoints_.present();
    // Like etcdctl, libcurl sends all certificates of the file, and trusts each authority in `ca`
    // even if another one has signed it.
    HttpExchange exchange((address_.has_tls ? "https://" : "http://") + endpoint + request.path,
                          tls_.authorities);
    if (!tls_.certificate.empty()) {
        exchange.set_bytes(CURLOPT_SSLCERT_BLOB, tls_.certificate);
        exchange.set_bytes(CURLOPT_SSLKEY_BLOB, tls_.key.empty() ? tls_.certificate : tls_.key);
    }
    exchange.set_json_body(request.body);
    prepare_for_etcd(exchange, address_, request.token);
    exchange.set(CURLOPT_FRESH_CONNECT, connection == Connection::New ? 1 : 0);
    bool lacks_connection = false;
    std::function<bool()> may_connect = [&] {
        lacks_connection = connection == Connection::Open && !exchange.has_sent();
        return !lacks_connection;
    };
    curl_easy_setopt(exchange.handle, CURLOPT_SOCKOPTFUNCTION, prepare_socket);
    curl_easy_setopt(exchange.handle, CURLOPT_SOCKOPTDATA, &may_connect);
    const std::size_t colon = endpoint.rfind(':');
    const HostAddresses addresses = names_.find(endpoint.substr(0, colon));
    if (!addresses) {
        return Reply{0, "", addresses.error().text};
    }
    exchange.set_addresses(endpoint.substr(0, colon), endpoint.substr(colon + 1), *addresses);
    const std::size_t rounds = silent_count_ / endpoints_.count();
    const auto for_each_address = request.limit / 2 * (1 << std::min(rounds, kConnectDoublings));
    exchange.set(CURLOPT_CONNECTTIMEOUT_MS, static_cast<long>(for_each_address.count()) *
                                                static_cast<long>(addresses->size()));
    const auto is_stream = [&] { return request.read && exchange.status() == 200; };
    exchange.on_text = [&] { return !is_stream() || read_messages(exchange.text, request.read); };
    const Status done =
        http_.carry_out(exchange, request.limit * (1 << std::min(rounds, kAnswerDoublings)));
    if (lacks_connection) {
        return std::nullopt;
    }
    return Reply{exchange.status(), is_stream() ? "" : std::move(exchange.text),
                 done ? "" : done.error().text};
}

EtcdGateway::Answer EtcdGateway::post(const Request& request) {
    if (address_.find_endpoints) {
        endpoints_.follow(address_.find_endpoints());
    }
    Reply reply = ask_present(request);
    for (std::size_t i = 1;
         i < endpoints_.count() && meaning_of(reply, request.read) == EtcdMeaning::Learner; ++i) {
        endpoints_.avoid();
        needs_connection_ = true;
        reply = ask_present(request);
    }
    Answer answer;
    answer.meaning = meaning_of(reply, request.read);
    if (answer.meaning == EtcdMeaning::Done) {
        silent_count_ = 0;
        accept(std::move(reply.text), answer);
        return answer;
    }
    answer.is_refused = reply.status != 0 && reply.status != 200;
    answer.problem =
        endpoints_.present() + ": " +
        (reply.problem.empty() || answer.is_refused ? words_of_etcd(reply.status, reply.text)
                                                    : reply.problem);
    const bool worked_before = silent_count_ == 0;
    silent_count_ = reply.status == 0 ? silent_count_ + 1 : 0;
    if (reply.status == 0 && worked_before) {
        needs_connection_ = true;
        endpoints_.avoid();
    } else if (answer.meaning != EtcdMeaning::Login || address_.user.empty()) {
        // The error may be specific to this etcd endpoint, so try the next. If there is only one,
        // its connection is reused after a 4xx refusal.
        endpoints_.use_next();
        needs_connection_ = reply.status < 400 || reply.status >= 500;
    }
    return answer;
}

// Refuses an answer from another etcd cluster, in which a second machine could acquire the same
// lease.
void EtcdGateway::accept(std::string text, Answer& answer) {
    const std::string other = endpoints_.answered(store_id_in(text));
    if (other.empty()) {
        answer.text = std::move(text);
        return;
    }
    answer.meaning = EtcdMeaning::Refused;
    answer.problem = endpoints_.present() + " and " + other + " belong to different stores";
    use_next_endpoint();
}

}  // namespace memberd::failover
