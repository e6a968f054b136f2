// The registered instances of this machine: their numbers, and how each is announced to the
// cluster. LocalServices adds and ends them. This class has no clock, no socket and no thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "membership/addons/services/registry/registered_service.hpp"
#include "membership/member/core/shared_view.hpp"
#include "membership/member/core/weight_corrections.hpp"

namespace memberd {

class InstanceTable {
  public:
    // What applies to all instances; see LocalServices::set_machine().
    struct Machine {
        Endpoint address;
        std::optional<std::string> maintenance;
        bool is_keyless = false;
        WeightCorrections corrections;

        bool operator==(const Machine&) const = default;
    };

    explicit InstanceTable(std::string member) : member_(std::move(member)) {}

    // Returns true if anything has changed.
    bool set_machine(const Machine& machine) { return std::exchange(machine_, machine) != machine; }

    [[nodiscard]] const std::string& member() const { return member_; }

    [[nodiscard]] const Endpoint& address() const { return machine_.address; }

    RegisteredService* find(std::string_view service, std::uint32_t number);
    // Chooses the instance's number: the requested one if it is free or the caller's own; else that
    // of an instance which this registration replaces; else the lowest free one. The number of an
    // ended instance is free. If the caller's pid is unknown, its connection identifies it.
    [[nodiscard]] std::uint32_t choose_number(const RegisteredService& wanted,
                                              std::uint32_t number);
    [[nodiscard]] bool has_room_for(const ServiceInstance& instance) const;
    // The instance as it is announced to the cluster.
    [[nodiscard]] ServiceInstance announced(const RegisteredService& registered) const;
    [[nodiscard]] Document reply_to(const RegisteredService& registered) const;
    [[nodiscard]] Document wanted_checks() const;
    void add_check_reports(std::vector<Document>& reports) const;
    // The instances that are announced as unhealthy, each with the reason.
    [[nodiscard]] std::vector<std::pair<const RegisteredService*, std::string>> unhealthy() const;

    // Decides what the instances lose that hang, or whose check fails. Returns those for which that
    // has changed. Call this once a second, and at next_judgement().
    std::vector<const RegisteredService*> judge_failures(Instant now, const SharedView& view);
    [[nodiscard]] Instant next_judgement() const;

    std::vector<RegisteredService> all;

  private:
    std::string member_;
    Machine machine_;
};

}  // namespace memberd
