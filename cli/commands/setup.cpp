#include "cli/commands/setup.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <filesystem>
#include <optional>
#include <sys/stat.h>
#include <unistd.h>

#include <fmt/format.h>

#include "cli/commands/invitation.hpp"
#include "cli/commands/join_secret.hpp"
#include "cli/commands/setup_address.hpp"
#include "cli/commands/setup_keys.hpp"
#include "cli/commands/setup_membership.hpp"
#include "cli/commands/setup_needs.hpp"
#include "cli/commands/setup_start.hpp"
#include "cli/commands/store_admin/certificates.hpp"
#include "cli/commands/store_admin/commands.hpp"
#include "cli/commands/store_admin/installation.hpp"
#include "cli/terminal/ask_cluster.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/settings_file.hpp"
#include "cli/terminal/text.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/addons/keys/files/key_files.hpp"
#include "membership/addons/keys/invitations.hpp"
#include "membership/os/atomic_file.hpp"
#include "membership/os/child.hpp"
#include "membership/os/own_addresses.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::ctl {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;

constexpr auto kAskLimit = 8s;             // for the name of the cluster
constexpr auto kReloadLimit = 60s;         // systemd gives up by itself
constexpr std::size_t kKeysRoom = 65'536;  // more than the cluster's keys take on the disk

Error wrong(std::string text) {
    return {ErrorCode::BadInput, std::move(text)};
}

class Setup {
  public:
    explicit Setup(Session& session)
        : session_(session),
          wanted_(session.options().setup),
          folder_(wanted_.dir.empty() ? "/etc/memberd" : wanted_.dir),
          file_(folder_ / "memberd.toml") {
        // The agent must be able to read what root writes here. Some administrators have another
        // umask, which would hide it.
        ::umask(0022);
    }

    int run() {
        const std::string keys_before = key_folder_state(folder_ / "keys");
        for (const auto step :
             {&Setup::find_seeds, &Setup::read, &Setup::stay_in_cluster, &Setup::check_ephemeral,
              &Setup::check_needs, &Setup::make_keys, &Setup::choose_address,
              &Setup::use_invitation, &Setup::use_export, &Setup::use_exported_store,
              &Setup::choose_cluster, &Setup::write, &Setup::open_keys}) {
            if (const Status status = (this->*step)(); !status) {
                discard();
                return session_.fail(status.error());
            }
        }
        has_changed_ = has_changed_ || key_folder_state(folder_ / "keys") != keys_before;
        if (!has_service()) {
            return say_how_to_start();
        }
        const AgentOptions settings = *parse_options(text_, file_);
        return !has_changed_ && is_agent_current(session_, settings, file_)
                   ? keep_agent(session_, settings)
                   : start_agent(session_, settings);
    }

    // Returns whether anything has changed.
    Result<bool> write_store(const std::string& address) {
        Status done = read();
        if (done) {
            set("store", toml_text(address));
            done = write();
        }
        if (!done) {
            discard();
            return done.error();
        }
        if (!has_service() || (!has_changed_ && is_agent_current(session_, present_, file_))) {
            return has_changed_;
        }
        const Ran ran = run_to_end({"systemctl", "reload", "memberd"}, kReloadLimit);
        return ran.exit_code == 0 ? Result<bool>(true) : Error{ErrorCode::System, ran.output};
    }

  private:
    // setup manages memberd.service only without --dir, as that unit reads the default folder.
    [[nodiscard]] bool has_service() const {
        return wanted_.dir.empty() && fs::exists("/run/systemd/system");
    }

    Status find_seeds() {
        Result<JoinSecret> secret = read_join_secret(wanted_.join);
        if (!secret) {
            return secret.error();
        }
        invitation_ = std::move(secret->invitation);
        exported_ = std::move(secret->exported);
        if (!invitation_ && !exported_) {
            auto seeds = read_seeds(wanted_.join);
            if (!seeds) {
                return seeds.error();
            }
            seeds_ = *std::move(seeds);
            return {};
        }
        const std::string cluster = invitation_ ? invitation_->cluster : exported_->cluster;
        if (wanted_.insecure) {
            return wrong(
                fmt::format("an {} brings encryption keys, so it can't be used with --insecure",
                            invitation_ ? "invitation" : "export"));
        }
        if (!wanted_.cluster.empty() && wanted_.cluster != cluster) {
            return wrong(fmt::format("this is an {} the cluster \"{}\"",
                                     invitation_ ? "invitation to" : "export of",
                                     printable(cluster)));
        }
        wanted_.cluster = cluster;
        if (exported_) {
            seeds_ = exported_->seeds;
            return {};
        }
        // Many machines have the same private addresses, such as Docker's. So this machine's own
        // addresses are dropped, unless there is no other: that is a trial on one machine.
        std::vector<Endpoint>& addresses = invitation_->addresses;
        const std::vector<OwnAddress> own = own_addresses();
        const auto first_own =
            std::stable_partition(addresses.begin(), addresses.end(),
                                  [&own](const Endpoint& each) { return !is_among(each, own); });
        if (first_own != addresses.begin()) {
            addresses.erase(first_own, addresses.end());
        }
        for (const Endpoint& address : addresses) {
            seeds_.push_back(to_string(address));
        }
        return {};
    }

    // Reads the present configuration. Its settings stay, unless others are wanted.
    Status read() {
        std::error_code error;
        fs::create_directories(folder_, error);
        text_ = without_byte_order_mark(text_of_file(file_));
        const Result<AgentOptions> present = parse_options(text_, file_);
        if (!present) {
            return present.error();
        }
        present_ = *present;
        if (text_.empty()) {
            text_ =
                "# Written by `memberctl setup`. memberd(8) explains all settings.\n"
                "# Shows the cluster in a browser, on this machine only:\n"
                "http = \"127.0.0.1:7780\"\n";
        }
        has_keys_ =
            fs::is_directory(folder_ / "keys", error) && !fs::is_empty(folder_ / "keys", error);
        if (wanted_.insecure) {
            text_ = without_setting(text_, "keys");
            set("insecure", "true");
        } else if (has_keys_ || invitation_ || exported_) {
            set_keys();
        }
        if (!wanted_.name.empty()) {
            set("name", toml_text(wanted_.name));
        }
        if (wanted_.zone) {
            set("zone", toml_text(*wanted_.zone));
        }
        if (!wanted_.ephemeral.empty()) {
            set("ephemeral", toml_text(wanted_.ephemeral));
        }
        if (exported_) {
            adopt_exported_settings();
        }
        if (invitation_ && has_invited_keys()) {
            // The keys are here already: the command was repeated, or an operator copied them.
            const bool is_member =
                present_.cluster == invitation_->cluster && !present_.join.empty();
            seeds_ = is_member ? present_.join : std::vector{seeds_.front()};
        }
        // A repeated command keeps the seeds that it has written, also those that are this machine.
        const bool is_repeated = exported_ && exported_->seeds == present_.join;
        if (!seeds_.empty() && !is_repeated) {
            has_other_seeds_ = !present_.join.empty() && present_.join != seeds_;
            set("join", toml_list(seeds_));
        }
        return {};
    }

    void adopt_exported_settings() {
        if (!present_.profile && !exported_->profile.empty() && exported_->profile != "lan") {
            set("profile", toml_text(exported_->profile));
        }
        if (!present_.phi_threshold && exported_->phi_threshold > kPhiThresholdDefault) {
            set("phi_threshold", fmt::format("{}", exported_->phi_threshold));
        }
        // Ansible runs the same command on the seeds too. The first member may be the only one.
        const auto bind = parse_endpoint(present_.bind.value_or(""));
        if (bind && present_.cluster == exported_->cluster) {
            std::erase_if(seeds_, [&bind](const auto& seed) { return is_own_seed(seed, *bind); });
        }
    }

    Status check_ephemeral() {
        std::error_code ignored;
        return !wanted_.ephemeral.empty() &&
                       (wanted_.store == "" ||
                        fs::exists(folder_ / "services" / fs::path(store::kServiceFile).filename(),
                                   ignored))
                   ? wrong("a machine of the lease store can't be ephemeral")
                   : Status();
    }

    Status check_needs() {
        Status met = invitation_ ? check_agent_program() : Status();
        met = met && has_service() ? check_agent_unit() : met;
        return met && wanted_.store == "" ? store::installation::check_etcd_available() : met;
    }

    Status stay_in_cluster() {
        if (wanted_.cluster.empty() || wanted_.force || !wanted_.dir.empty()) {
            return {};
        }
        return check_stays_in_cluster(session_, {present_.cluster.value_or(""), wanted_.cluster,
                                                 invitation_, invitation_ && !has_invited_keys()});
    }

    // The first machine of a cluster creates the encryption keys; later machines receive them.
    Status make_keys() {
        const auto bind = parse_endpoint(with_default_port(wanted_.bind));
        const bool is_first =
            !exported_ && !wanted_.cluster.empty() && seeds_.empty() && present_.join.empty();
        if (!is_first || is_secure() || (bind && bind->is_loopback())) {
            return {};
        }
        const std::string keys = folder_ / "keys";
        if (const auto made = generate_key(keys); !made) {
            return with_hint_at_root(made.error());
        }
        set_keys();
        return store::make_authority(keys);
    }

    // A secret replaces existing encryption keys only if it is for the cluster that this machine is
    // already in: the machine may have missed a key rotation.
    [[nodiscard]] Status may_replace_keys() const {
        const std::string folder = folder_ / "keys";
        std::error_code error;
        if (!fs::exists(folder, error) || fs::is_empty(folder, error) ||
            present_.cluster == wanted_.cluster) {
            return {};
        }
        return Error{ErrorCode::Conflict,
                     fmt::format("{0} has other keys than the cluster \"{1}\". If this machine is "
                                 "in no other cluster, remove that folder, then try again",
                                 folder, printable(wanted_.cluster))};
    }

    Status use_export() {
        if (!exported_) {
            return {};
        }
        const std::string folder = folder_ / "keys";
        switch (compare_keys(folder, exported_->keys)) {
            case ExportedKeys::Present:
                return {};
            case ExportedKeys::Retired:
                session_.console().print_advice(
                    "This export is from before a key rotation. This machine keeps its newer keys, "
                    "but no new one can join: run `memberctl export` again.\n");
                return {};
            case ExportedKeys::Others:
                if (Status may = may_replace_keys(); !may) {
                    return may;
                }
                if (Status works = try_keys(exported_->keys, resolve_seeds(seeds_), kAskLimit);
                    !works) {
                    return works;
                }
                break;
            case ExportedKeys::First:
                break;
        }
        const Status written = write_key_folder(folder, exported_->keys);
        return written ? written : with_hint_at_root(written.error());
    }

    // A member keeps a store of its own choice: with two stores, two machines could hold one lease.
    Status use_exported_store() {
        const std::string address = exported_ ? store_setting_in(folder_, *exported_) : "";
        if (address.empty() ||
            (present_.store ? *present_.store != address : present_.cluster == wanted_.cluster)) {
            return {};
        }
        set("store", toml_text(address));
        const Result<bool> written = write_store_files(folder_, *exported_);
        has_changed_ = has_changed_ || (written && *written);
        return written ? Status() : with_hint_at_root(written.error());
    }

    // An invitation works only once, so this comes after every check that can fail on this machine.
    Status use_invitation() {
        if (!invitation_ || has_invited_keys()) {
            return {};
        }
        const std::string folder = folder_ / "keys";
        std::error_code error;
        if (Status may = may_replace_keys(); !may) {
            return may;
        }
        draft_.emplace(file_.string());
        const Status has_room = draft_->write(std::string(kKeysRoom, '\n'));
        discard();
        const fs::path attempt_file = folder_ / "invited";
        const Result<std::string> attempt =
            has_room ? attempt_in(attempt_file) : Result<std::string>(has_room.error());
        if (!attempt) {
            return with_hint_at_root(attempt.error());
        }
        session_.console().progress("asking for the cluster's keys ...");
        const Result<Accepted> accepted = accept(*invitation_, own_name(), *attempt);
        session_.console().progress("");
        if (!accepted) {
            if (accepted.error().code != ErrorCode::Unavailable) {
                fs::remove(attempt_file, error);
            }
            return accepted.error();
        }
        seeds_ = {to_string(accepted->member)};
        set("join", toml_list(seeds_));
        Status written = write_key_folder(folder, accepted->keys);
        if (written) {
            fs::remove(attempt_file, error);
        }
        return written;
    }

    // The attempt is saved, so that a repeated command can redeem the invitation after a lost
    // answer.
    static Result<std::string> attempt_in(const fs::path& file) {
        if (std::string known = text_of_file(file); !known.empty()) {
            return known;
        }
        const Result<ClusterKey> any = make_cluster_key();
        if (!any) {
            return any.error();
        }
        std::string text = public_text(any->public_key);
        const Status written = replace_file(file, text, 0600);
        return written ? Result<std::string>(std::move(text)) : written.error();
    }

    [[nodiscard]] bool has_invited_keys() const {
        const Result<UsableKeys> present = load_usable_keys(folder_ / "keys");
        return present &&
               std::ranges::any_of(present->keys.accepted, [this](const ClusterKey& key) {
                   return key.public_key == invitation_->server;
               });
    }

    [[nodiscard]] std::string own_name() const {
        std::array<char, 256> host{};
        gethostname(host.data(), host.size() - 1);
        return !wanted_.name.empty() ? wanted_.name : present_.name.value_or(host.data());
    }

    [[nodiscard]] bool is_secure() const {
        const bool has_other_folder = present_.keys && *present_.keys != folder_ / "keys";
        return has_keys_ || has_other_folder || wanted_.insecure ||
               present_.insecure.value_or(false);
    }

    void set_keys() {
        has_keys_ = true;
        text_ = without_setting(text_, "insecure");
        set("keys", toml_text((folder_ / "keys").string()));
    }

    Status choose_address() {
        std::string bind = with_default_port(wanted_.bind);
        if (wanted_.bind.empty()) {
            const std::vector<Endpoint> others =
                resolve_seeds(seeds_.empty() ? present_.join : seeds_);
            const std::vector<OwnAddress> own = own_addresses();
            // Keep the configured bind address, unless it is loopback (the package's default, as it
            // needs no keys) or the machine's address has changed since the last setup.
            const auto present = parse_endpoint(present_.bind.value_or(""));
            const bool is_packaged = !present_.bind || (present && present->is_loopback());
            if (!is_packaged &&
                (!present || present->is_wildcard() || is_in_network_of(others, own, *present))) {
                return {};
            }
            const auto found = address_to_listen_at(others, own, has_keys_ && !wanted_.insecure,
                                                    is_packaged ? kDefaultPort : present->port);
            if (!found) {
                return found.error();
            }
            bind = to_string(*found);
        }
        const auto own = parse_endpoint(bind);
        if (!is_secure() && !(own && own->is_loopback())) {
            return wrong(fmt::format(
                "there are no keys in {}/keys: run `memberctl invite` on a machine of the cluster, "
                "and here what that prints; in a network that you trust, --insecure works without "
                "keys",
                folder_.string()));
        }
        set("bind", toml_text(bind));
        return {};
    }

    // Asks a seed for the cluster's name, which members reveal when they refuse an agent. So the
    // operator needn't type the name on each machine, and a seed of another cluster never replaces
    // a working one.
    Status choose_cluster() {
        const std::string expected =
            wanted_.cluster.empty() ? present_.cluster.value_or("") : wanted_.cluster;
        if (!wanted_.cluster.empty()) {
            set("cluster", toml_text(wanted_.cluster));
        }
        if (seeds_.empty() || exported_ || (!expected.empty() && !has_other_seeds_)) {
            return {};
        }
        if (Status status = check(); !status) {
            return status;
        }
        const Result<ClusterAnswer> answer = ask_seeds();
        if (!answer) {
            return answer.error();
        }
        const std::string& cluster = answer->cluster;
        if (cluster.empty() && answer->refuses_key) {
            return Error{
                ErrorCode::Unavailable,
                fmt::format("{} closes each connection during the handshake. Either its agent is "
                            "down behind a proxy, or it does not accept the keys of this machine: "
                            "then copy the folder /etc/memberd/keys from there",
                            to_string(*answer->refuses_key))};
        }
        if (cluster.empty()) {
            return Error{
                ErrorCode::Unavailable,
                fmt::format("{} {} not answer, so {}", enumeration(seeds_),
                            seeds_.size() == 1 ? "does" : "do",
                            expected.empty()
                                ? "the name of the cluster is unknown: start the agent there "
                                  "first, or name the cluster with --cluster"
                                : "nothing has changed")};
        }
        if (!expected.empty() && cluster != expected) {
            return Error{
                ErrorCode::Conflict,
                fmt::format("{} belongs to the cluster \"{}\", and this machine to \"{}\"; "
                            "nothing has changed",
                            enumeration(seeds_), printable(cluster), expected)};
        }
        set("cluster", toml_text(cluster));
        return {};
    }

    Result<ClusterAnswer> ask_seeds() {
        const Result<AgentOptions> parsed = parse_options(text_, file_);
        if (!parsed) {
            return wrong("the new configuration would be wrong: " + parsed.error().text);
        }
        const AgentOptions& settings = *parsed;
        const Result<UsableKeys> keys =
            settings.keys ? load_usable_keys(*settings.keys) : Result<UsableKeys>(UsableKeys());
        if (!keys) {
            return keys.error();
        }
        session_.console().progress("asking for the name of the cluster ...");
        ClusterAnswer answer = ask_cluster(resolve_seeds(seeds_), keys->keys, kAskLimit);
        session_.console().progress("");
        return answer;
    }

    // Installs the new configuration file, and keeps the previous one with the suffix ".old".
    Status write() {
        if (Status status = check(); !status) {
            return status;
        }
        const std::string before = text_of_file(file_);
        if (without_byte_order_mark(before) == text_) {
            discard();
            return {};
        }
        has_changed_ = true;
        Status kept = before.empty() ? Status() : replace_file(file_.string() + ".old", before);
        return kept ? draft_->commit() : kept;
    }

    // Lets the agent check the new file before it takes the place of the old one.
    Status check() {
        draft_.emplace(file_.string());
        if (const Status written = draft_->write(text_); !written) {
            return with_hint_at_root(written.error());
        }
        const Ran ran = run_to_end(
            {program_beside("memberd"), "--config", draft_->path(), "--check-config"}, 20s);
        if (ran.exit_code != 0) {
            return wrong("the new configuration would be wrong: " + ran.output);
        }
        return {};
    }

    Status open_keys() {
        return has_keys_ && wanted_.dir.empty() ? open_keys_to_agent(folder_ / "keys") : Status();
    }

    int say_how_to_start() {
        return session_.print(
            {{"config", file_.string()}, {"started", false}, {"changed", has_changed_}},
            fmt::format("{}{} is ready. Start the agent with: memberd --config {}\n",
                        has_changed_ ? "" : kNothingChanged, file_.string(), file_.string()));
    }

    void set(std::string_view name, const std::string& value) {
        text_ = with_setting(text_, name, value);
    }

    void discard() { draft_.reset(); }

    Session& session_;
    SetupOptions wanted_;
    fs::path folder_;
    fs::path file_;
    std::vector<std::string> seeds_;
    std::optional<Invitation> invitation_;
    std::optional<ClusterExport> exported_;
    AgentOptions present_;
    std::string text_;
    std::optional<FileDraft> draft_;  // with the text, if it has been checked
    bool has_changed_ = false;        // a file
    bool has_keys_ = false;
    bool has_other_seeds_ = false;  // the new ones would replace them
};

}  // namespace

int run_setup(Session& session) {
    const SetupOptions& wanted = session.options().setup;
    const bool is_only_store = wanted.store && wanted.join.empty() && wanted.cluster.empty() &&
                               wanted.name.empty() && wanted.bind.empty() && !wanted.zone &&
                               wanted.ephemeral.empty() && !wanted.insecure && !wanted.force;
    const int exit_code = is_only_store ? kExitDone : Setup(session).run();
    if (!wanted.store || exit_code != kExitDone) {
        return exit_code;
    }
    const auto write = [&session](const std::string& address) {
        return Setup(session).write_store(address);
    };
    return wanted.store->empty() ? store::run_setup_store(session)
                                 : store::run_setup_named_store(session, write);
}

}  // namespace memberd::ctl
