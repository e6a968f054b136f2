// The elements of each message, in their order. The encoder and the decoder both go by these
// functions, so they can't differ. Only codec.hpp and the decoder use this.
#pragma once

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <type_traits>

#include "gossip/wire/elements.hpp"
#include "gossip/wire/messages.hpp"
#include "gossip/wire/msgpack.hpp"

namespace memberd::wire {

template <typename Given, typename Message>
concept Is = std::same_as<std::remove_const_t<Given>, Message>;

void visit_fields(Is<Ping> auto& ping, auto& field) {
    field.number(ping.sequence);
}

void visit_fields(Is<Ack> auto& ack, auto& field) {
    field.number(ack.sequence);
    field.number(ack.next_ping_ms);
    field.later(ack.clock_ms, ack.gap, ack.listed_ms);
}

void visit_fields(Is<PingReq> auto& request, auto& field) {
    field.number(request.sequence);
    field.name(request.subject);
    field.instance(request.subject_instance);
    field.number(request.age_ms);
}

void visit_fields(Is<Nack> auto& nack, auto& field) {
    field.number(nack.sequence);
}

void visit_fields(Is<Alive> auto& alive, auto& field) {
    field.name(alive.subject);
    field.instance(alive.subject_instance);
    field.number(alive.sequence);
    field.number(alive.age_ms);
    field.flag(alive.is_first_hand);
}

void visit_fields(Is<Gossip> auto& /*gossip*/, auto& /*field*/) {}

void visit_fields(Is<Suspicion> auto& suspicion, auto& field) {
    field.list(suspicion.entries, kSuspicionCountMax);
}

void visit_fields(Is<SuspicionEntry> auto& entry, auto& field) {
    field.name(entry.subject);
    field.instance(entry.subject_instance);
    field.number(entry.age_ms);
}

void visit_fields(Is<Join> auto& join, auto& field) {
    field.text(join.cluster, kClusterBytesMax);
    field.list(join.items, kSyncItemCountMax);
    field.edition(join.edition);
    field.later(join.wants_callback);
}

void visit_fields(Is<Welcome> auto& welcome, auto& field) {
    field.list(welcome.items, kSyncItemCountMax);
    field.edition(welcome.edition);
}

void visit_fields(Is<Sync> auto& sync, auto& field) {
    field.list(sync.items, kSyncItemCountMax);
}

void visit_fields(Is<Leave> auto& leave, auto& field) {
    field.number(leave.sequence);
}

void visit_fields(Is<LeaveAck> auto& ack, auto& field) {
    field.number(ack.sequence);
}

void visit_fields(Is<EvidenceRequest> auto& request, auto& field) {
    field.number(request.cookie);
    field.name(request.subject);
}

void visit_fields(Is<Evidence> auto& evidence, auto& field) {
    field.number(evidence.cookie);
    field.list(evidence.items, kEvidenceCountMax);
    field.later(evidence.silence_ms, evidence.gained_ms, evidence.pause_ms);
}

void visit_fields(Is<EvidenceItem> auto& item, auto& field) {
    field.number(item.kind);
    field.text(item.other, kNameBytesMax);
    field.number(item.ago_ms);
    field.number(item.age_ms);
    field.number(item.phi_milli);
}

void visit_fields(Is<ServiceNews> auto& news, auto& field) {
    field.list(news.entries, kServiceNewsCountMax);
}

void visit_fields(Is<FailoverQuestion> auto& question, auto& field) {
    field.number(question.cookie);
    field.number(question.kind);
    field.name(question.service);
    field.name(question.lease);
    field.number(question.newest_write);
}

void visit_fields(Is<FailoverAnswer> auto& answer, auto& field) {
    field.number(answer.cookie);
    field.flag(answer.is_yes);
    field.number(answer.id);
    field.flag(answer.is_in_maintenance);
    field.names(answer.waiting, answer.waiting_count);
    field.number(answer.newest_write);
    field.later(answer.clock_ms);
}

void visit_fields(Is<Complaint> auto& complaint, auto& field) {
    field.name(complaint.service);
    field.number(complaint.number);
    field.number(complaint.lasts_ms);
}

void visit_fields(Is<NewKey> auto& key, auto& field) {
    field.bytes(key.secret, kSecretBytes);
    field.number(key.began_ms);
    field.list(key.missing, kNewKeyNamesMax);
    field.list(key.trusted, kNewKeyTrustedMax);
}

class FieldWriter {
  public:
    explicit FieldWriter(Writer& writer) : writer_(writer) {}

    void number(std::uint64_t value) { next().unsigned_integer(value); }

    // An optional field at the end of a body. The writer omits it if it is 0.
    void later(std::uint64_t value) {
        if (value != 0) {
            number(value);
        }
    }

    // Writes several such fields, and omits only the zeros at the end, as fields are positional.
    void later(std::uint64_t first, std::uint64_t second, auto... more) {
        (second | ... | more) == 0 ? later(first) : number(first);
        later(second, more...);
    }

    void edition(std::uint32_t value) { later(value); }

    void instance(std::uint64_t value) { number(value); }

    void flag(bool value) { next().boolean(value); }

    void name(std::string_view value) { next().text(value); }

    void text(std::string_view value, std::size_t /*bytes_max*/) { next().text(value); }

    void bytes(Bytes value, std::size_t /*size*/) { next().binary(value); }

    void list(const auto& list, std::uint32_t /*count_max*/) {
        next().array(list.count);
        writer_.raw(list.bytes);
    }

    void names(const auto& names, std::uint8_t count) {
        next().array(count);
        for (std::size_t i = 0; i < count; ++i) {
            writer_.text(names[i]);
        }
    }

    [[nodiscard]] std::uint32_t count() const { return count_; }

  private:
    Writer& next() {
        ++count_;
        return writer_;
    }

    Writer& writer_;
    std::uint32_t count_ = 0;
};

class FieldReader {
  public:
    FieldReader(Reader& reader, std::uint32_t elements) : reader_(reader), elements_(elements) {}

    void number(std::uint32_t& value) { assign(value, read_u32(reader_)); }

    void number(std::uint64_t& value) { assign(value, read_u64(reader_)); }

    void later(std::uint64_t& first, std::uint64_t& second, auto&... more) {
        later(first);
        later(second, more...);
    }

    void later(std::uint64_t& value) {
        value = 0;
        if (count_ < elements_) {
            number(value);
        }
    }

    // As later(), but a field that is present must not be 0.
    void edition(std::uint32_t& value) {
        value = 0;
        if (count_ < elements_) {
            number(value);
            expect(value != 0);
        }
    }

    void instance(std::uint64_t& value) { assign(value, read_instance(reader_)); }

    void flag(bool& value) { assign(value, reader_.boolean()); }

    void name(std::string_view& value) { assign(value, read_name(reader_)); }

    void text(std::string_view& value, std::size_t bytes_max) {
        assign(value, reader_.text(bytes_max));
    }

    void bytes(Bytes& value, std::size_t size) {
        assign(value, reader_.binary(size));
        expect(value.size() == size);
    }

    template <typename Element>
    void list(EncodedList<Element>& list, std::uint32_t count_max) {
        assign(list, read_elements<Element>(reader_, reader_.array(count_max)));
    }

    void names(auto& names, std::uint8_t& count) {
        assign(count, static_cast<std::uint8_t>(reader_.array(kWaitingCountMax)));
        for (std::size_t i = 0; i < count; ++i) {
            names[i] = read_name(reader_);
        }
    }

    // Call this last. It skips the elements that later versions have added.
    void finish() {
        expect(count_ <= elements_);
        skip_appended(reader_, elements_ - std::min(count_, elements_));
    }

  private:
    void expect(bool is_true) {
        if (!is_true) {
            reader_.fail();
        }
    }

    template <typename Value>
    void assign(Value& value, Value read) {
        value = read;
        ++count_;
    }

    Reader& reader_;
    std::uint32_t elements_;
    std::uint32_t count_ = 0;
};

// Reads the body of a message, or an entry of its list. Returns false if it is invalid.
bool read_fields(Reader& reader, auto& value) {
    FieldReader fields(reader, reader.array(kElementCountMax));
    visit_fields(value, fields);
    fields.finish();
    return reader.ok();
}

}  // namespace memberd::wire
