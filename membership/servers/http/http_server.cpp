#include "membership/servers/http/http_server.hpp"

#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/http.h>
#include <event2/listener.h>
#include <sys/socket.h>
#include <utility>

#include "gossip/zmq/accept_limit.hpp"
#include "membership/os/bound_socket.hpp"

namespace memberd {
namespace {

// A client is disconnected if it stalls for this long while it sends a request or reads a response.
constexpr int kSilenceSecondsMax = 10;

std::string_view method_of(const evhttp_request* request) {
    switch (evhttp_request_get_command(request)) {
        case EVHTTP_REQ_GET:
            return "GET";
        case EVHTTP_REQ_HEAD:
            return "HEAD";
        case EVHTTP_REQ_PUT:
            return "PUT";
        case EVHTTP_REQ_POST:
            return "POST";
        case EVHTTP_REQ_DELETE:
            return "DELETE";
        default:
            return "this method";
    }
}

std::string body_of(evhttp_request* request) {
    evbuffer* const buffer = evhttp_request_get_input_buffer(request);
    std::string body(evbuffer_get_length(buffer), '\0');
    evbuffer_copyout(buffer, body.data(), body.size());
    return body;
}

bool is_from_here(evhttp_request* request) {
    char* address = nullptr;
    std::uint16_t port = 0;
    evhttp_connection_get_peer(evhttp_request_get_connection(request), &address, &port);
    const auto peer = parse_ip(address == nullptr ? "" : address);
    return peer && peer->is_loopback();
}

bool is_connected(evhttp_request* request) {
    return evhttp_request_get_connection(request) != nullptr;
}

void add_headers(evhttp_request* request, const HttpResponse& response) {
    evkeyvalq* const headers = evhttp_request_get_output_headers(request);
    const auto add = [headers](const char* name, const char* value) {
        evhttp_add_header(headers, name, value);
    };
    add("Content-Type", response.type.c_str());
    add("Cache-Control", "no-store");
    // The agent's web page may use its inline style and script, and query this agent. The browser
    // must not let it load or send anything elsewhere.
    add("Content-Security-Policy",
        "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; connect-src "
        "'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'");
    add("X-Content-Type-Options", "nosniff");
    if (response.status == 405) {
        add("Allow", "GET, HEAD");
    }
    for (const auto& [name, value] : response.headers) {
        add(name.c_str(), value.c_str());
    }
    add("Connection", "close");
}

bufferevent* stream_of(evhttp_request* request) {
    return evhttp_connection_get_bufferevent(evhttp_request_get_connection(request));
}

// Checks whether the client of a waiting request has gone, and if so frees the request. evhttp
// doesn't notice that itself, because it reads nothing meanwhile.
bool has_gone(evhttp_request* request) {
    char next = 0;
    const int fd = bufferevent_getfd(stream_of(request));
    if (recv(fd, &next, 1, MSG_PEEK | MSG_DONTWAIT) != 0) {
        return false;
    }
    evhttp_connection_free(evhttp_request_get_connection(request));
    return true;
}

// Many clients get the same response body, so the output buffer refers to it instead of copying it.
void add_body(evbuffer* buffer, const SharedText& body) {
    auto owner = std::make_unique<SharedText>(body);
    const auto release = [](const void*, std::size_t, void* owned) {
        delete static_cast<SharedText*>(owned);
    };
    if (!body->empty() &&
        evbuffer_add_reference(buffer, body->data(), body->size(), release, owner.get()) == 0) {
        static_cast<void>(owner.release());
    }
}

struct BufferDeleter {
    void operator()(evbuffer* buffer) const { evbuffer_free(buffer); }
};

std::unique_ptr<evbuffer, BufferDeleter> buffer_with(const SharedText& body) {
    std::unique_ptr<evbuffer, BufferDeleter> buffer(evbuffer_new());
    add_body(buffer.get(), body);
    return buffer;
}

// Stop reading, or evhttp would drop the answer to a client that half-closes, as some scripts do.
void ignore_input(bufferevent* stream) {
    bufferevent_disable(stream, EV_READ);
}

// Sends the response, unless the client has gone. The request is invalid afterwards.
void reply_to(evhttp_request* request, const HttpResponse& response) {
    if (!is_connected(request)) {
        evhttp_request_free(request);
        return;
    }
    add_headers(request, response);
    const std::string size = std::to_string(response.body->size());
    evhttp_add_header(evhttp_request_get_output_headers(request), "Content-Length", size.c_str());
    const bool has_body = evhttp_request_get_command(request) != EVHTTP_REQ_HEAD;
    const auto body = has_body ? buffer_with(response.body) : nullptr;
    bufferevent* const stream = stream_of(request);
    evhttp_send_reply(request, response.status, nullptr, body.get());
    ignore_input(stream);
}

}  // namespace

Result<std::unique_ptr<HttpServer>> HttpServer::start(const std::string& setting,
                                                      const Endpoint& bind,
                                                      const SnapshotBoard& board,
                                                      Handler handler) {
    auto inbox = Inbox::create();
    if (!inbox) {
        return inbox.error();
    }
    std::unique_ptr<HttpServer> server(
        new HttpServer(board, std::move(handler), *std::move(inbox)));
    if (const Status opened = server->open(setting, bind); !opened) {
        return opened.error();
    }
    auto thread = Thread::start([base = server->base_] { event_base_dispatch(base); });
    if (!thread) {
        return thread.error();
    }
    server->thread_ = *std::move(thread);
    return server;
}

HttpServer::HttpServer(const SnapshotBoard& board, Handler handler, std::shared_ptr<Inbox> inbox)
    : board_(board),
      handler_(std::move(handler)),
      inbox_(std::move(inbox)) {}

Status HttpServer::open(const std::string& setting, const Endpoint& bind) {
    auto listener = bind_socket(bind, SOCK_STREAM, setting);
    if (!listener) {
        return listener.error();
    }
    bound_ = bound_endpoint(listener->get());
    base_ = event_base_new();
    http_ = base_ == nullptr ? nullptr : evhttp_new(base_);
    auto* const socket =
        http_ == nullptr ? nullptr : evhttp_accept_socket_with_handle(http_, listener->get());
    if (socket == nullptr) {
        return Error{ErrorCode::System, "no file descriptor is free"};
    }
    count_as_http(listener->release());  // evhttp closes it.
    // Connections beyond the limit are refused. Without this callback, libevent would print a
    // warning for each.
    evconnlistener_set_error_cb(evhttp_bound_socket_get_listener(socket),
                                [](evconnlistener*, void*) {});
    evhttp_set_timeout(http_, kSilenceSecondsMax);
    evhttp_set_max_headers_size(http_, kHttpRequestBytesMax);
    evhttp_set_max_body_size(http_, kHttpRequestBytesMax);
    // The handler refuses unknown methods, with a better message.
    evhttp_set_allowed_methods(http_, 0xffff);
    evhttp_set_gencb(
        http_,
        [](evhttp_request* request, void* self) {
            static_cast<HttpServer*>(self)->on_request(request);
        },
        this);
    has_messages_ = event_new(
        base_, inbox_->fd(), EV_READ | EV_PERSIST,
        [](int, short, void* self) { static_cast<HttpServer*>(self)->take_messages(); }, this);
    event_add(has_messages_, nullptr);
    return Status();
}

HttpServer::~HttpServer() {
    if (thread_.is_joinable()) {
        inbox_->put([this] { event_base_loopbreak(base_); });
        thread_.join();
    }
    // evhttp frees the requests of its connections, but not those whose clients have gone.
    const auto free_lost = [](evhttp_request* request) {
        if (!is_connected(request)) {
            evhttp_request_free(request);
        }
    };
    for (const Waiting& waiting : waiting_) {
        free_lost(waiting.request);
    }
    for (const auto& [request, parsed] : after_sync_) {
        free_lost(request);
    }
    for (const Job& job : jobs_) {
        free_lost(job.request);
    }
    if (has_messages_ != nullptr) {
        event_free(has_messages_);
    }
    if (http_ != nullptr) {
        evhttp_free(http_);
    }
    if (base_ != nullptr) {
        event_base_free(base_);
    }
}

void HttpServer::on_new_snapshot() {
    if (!is_told_.exchange(true)) {
        inbox_->put([this] {
            is_told_ = false;
            serve_waiting();
        });
    }
}

void HttpServer::take_messages() {
    for (const Inbox::Message& message : inbox_->pop_all()) {
        message();
    }
}

void HttpServer::on_request(evhttp_request* request) {
    HttpRequest parsed;
    parsed.method = method_of(request);
    const char* const host = evhttp_find_header(evhttp_request_get_input_headers(request), "Host");
    parsed.host = host == nullptr ? "" : host;
    parsed.body = body_of(request);
    parsed.is_from_here = is_from_here(request);
    if (!read_target(evhttp_request_get_uri(request), parsed)) {
        reply_to(request, http_error(400, "this is not a path, or has a # that isn't written %23"));
        return;
    }
    dispatch(request, parsed);
}

void HttpServer::dispatch(evhttp_request* request, const HttpRequest& parsed) {
    HttpReply reply = handler_(parsed);
    if (auto* const response = std::get_if<HttpResponse>(&reply)) {
        reply_to(request, *response);
    } else if (auto* const work = std::get_if<HttpWork>(&reply)) {
        jobs_.push_back({request, std::move(*work)});
        start_jobs();
    } else if (std::holds_alternative<HttpAfterSync>(reply)) {
        after_sync_.emplace_back(request, parsed);
    } else {
        waiting_.push_back({request, std::get<HttpWait>(std::move(reply))});
        const auto snapshot = board_.latest();
        if (snapshot && advance(waiting_.back(), *snapshot)) {
            waiting_.pop_back();
        }
    }
}

void HttpServer::start_jobs() {
    while (jobs_running_ < kJobsMax && !jobs_.empty()) {
        const Job job = std::move(jobs_.front());
        jobs_.pop_front();
        ++jobs_running_;
        const auto work = [this, inbox = inbox_, job] {
            // The work may outlive the server, so only the server's thread uses `this`.
            inbox->put([this, request = job.request, response = job.work()] {
                --jobs_running_;
                reply_to(request, response);
                start_jobs();
            });
        };
        if (!Worker::do_apart(work) && !reserve_.post(work)) {
            --jobs_running_;
            reply_to(job.request, http_error(503, "no thread can be started"));
        }
    }
}

void HttpServer::serve_waiting() {
    if (!board_.is_sync_pending()) {
        for (const auto& [request, parsed] : std::exchange(after_sync_, {})) {
            dispatch(request, parsed);
        }
    }
    const auto snapshot = board_.latest();
    if (snapshot) {
        waiting_.remove_if([&](Waiting& waiting) { return advance(waiting, *snapshot); });
    }
}

// Sends the next part of the answer, if there is one. Returns true if the request is done.
bool HttpServer::advance(Waiting& waiting, const Snapshot& snapshot) {
    evhttp_request* const request = waiting.request;
    if (!is_connected(request)) {
        evhttp_request_free(request);
        return true;
    }
    bufferevent* const stream = stream_of(request);
    // A client gets the next part only after it has read the previous one, so that a slow client
    // can't make the agent buffer without limit.
    if (waiting.has_begun && evbuffer_get_length(bufferevent_get_output(stream)) > 0) {
        return false;
    }
    const std::optional<HttpResponse> response = waiting.wait.next(snapshot);
    if (!response) {
        return has_gone(request);
    }
    if (!waiting.wait.is_stream || evhttp_request_get_command(request) == EVHTTP_REQ_HEAD) {
        reply_to(request, *response);
        return true;
    }
    if (!std::exchange(waiting.has_begun, true)) {
        add_headers(request, *response);
        // Otherwise nginx holds the lines back until they fill its buffer, which takes minutes.
        evhttp_add_header(evhttp_request_get_output_headers(request), "X-Accel-Buffering", "no");
        evhttp_send_reply_start(request, response->status, nullptr);
    }
    evhttp_send_reply_chunk(request, buffer_with(response->body).get());
    ignore_input(stream);
    return false;
}

}  // namespace memberd
