// Changes, removes and retypes each value of each saved file. The agent then either uses the file
// without failing, or keeps it whole as NAME.damaged and says so.
#include "membership/config/saved_files.hpp"

#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>
#include <spdlog/sinks/ostream_sink.h>

#include "gossip/wire/msgpack.hpp"
#include "gossip/wire/service.hpp"
#include "membership/addons/services/registry/registered_service.hpp"
#include "membership/addons/status/declaration_ledger.hpp"
#include "membership/agent/events/history.hpp"
#include "membership/agent/state/state_file.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/os/text_lines.hpp"
#include "membership/servers/consul/consul_folder.hpp"
#include "membership/servers/consul/consul_own_documents.hpp"
#include "membership/servers/consul/consul_service_file.hpp"
#include "tests/support/paths.hpp"

namespace memberd {
namespace {

struct SavedVariant {
    std::string text;
    std::string retyped = {};  // the field whose type has changed, if any
};

// `value` is a part of `whole`.
void add_json_variants(const Document& whole,
                       Document& value,
                       std::vector<SavedVariant>& variants) {
    static const Document others = parse_json(R"([null, true, 0, 70000, -1, "", "a\n", [], {}])");
    for (std::size_t i = 0; value.is_structured() && i < value.size(); ++i) {
        const Document before = value;
        const auto field = std::next(value.begin(), static_cast<std::ptrdiff_t>(i));
        add_json_variants(whole, *field, variants);
        const std::string type = field->type_name();
        for (const Document& other : others) {
            *field = other;
            variants.push_back(
                {whole.dump(), value.is_object() && type != other.type_name() ? field.key() : ""});
        }
        value.erase(field);
        variants.push_back({whole.dump()});
        value = before;
    }
}

// For a text whose first line ends with JSON.
std::vector<SavedVariant> json_variants(const std::string& text) {
    const std::size_t begin = text.find_first_of("[{");
    const std::size_t end = std::min(text.find('\n'), text.size());
    Document whole = parse_json(text.substr(begin, end - begin));
    std::vector<SavedVariant> variants{{"7", "all"}, {text.substr(begin, 20), "all"}};
    add_json_variants(whole, whole, variants);
    for (SavedVariant& variant : variants) {
        variant.text = text.substr(0, begin) + variant.text + text.substr(end);
    }
    return variants;
}

std::vector<SavedVariant> word_variants(const std::string& text) {
    const std::vector<std::string> others{
        "", "x", "-1", "7", "9223372036854775807", "\x01\xff", std::string(300, 'a')};
    std::vector<SavedVariant> variants;
    for (std::size_t begin = 0, end = 0; begin < text.size(); begin = end + 1) {
        end = text.find_first_of(" \t\n", begin);
        variants.push_back({text.substr(0, begin) + text.substr(end + 1)});
        for (const std::string& other : others) {
            variants.push_back({std::string(text).replace(begin, end - begin, other)});
        }
    }
    return variants;
}

class SavedFilesProperty : public testing::Test {
  public:
    SavedFilesProperty() { EXPECT_NE(::mkdtemp(folder.data()), nullptr); }

    ~SavedFilesProperty() override { std::filesystem::remove_all(folder); }

    static std::string released(const std::string& name) {
        return text_of_file(tests::source_path("tests/compat/data/released/0.8.0/") + name);
    }

    // Calls use() with this file alone in the folder. Returns whether the file counts as damaged.
    bool is_set_aside(const std::string& name, const std::string& text) {
        SCOPED_TRACE(name + ": " + text);
        const std::string path = folder + '/' + name;
        std::ofstream(path) << text;
        logged.str("");
        FileCalls calls = system_file_calls();
        calls.fsync = [](int) { return 0; };
        files = std::make_shared<SavedFiles>(log, calls);

        EXPECT_NO_THROW(use());

        const bool is_damaged = std::filesystem::exists(path + ".damaged");
        EXPECT_EQ(text_of_file(is_damaged ? path + ".damaged" : path), text);
        EXPECT_EQ(logged.str().contains(path), is_damaged);
        EXPECT_EQ(files->problems().size(), is_damaged && has_settings ? 1U : 0U);
        std::filesystem::remove(path);
        std::filesystem::remove(path + ".damaged");
        return is_damaged;
    }

    // `lenient` has the fields whose readers take a value of another type as absent.
    void check(const std::string& name,
               const std::vector<SavedVariant>& variants,
               const std::set<std::string>& lenient = {}) {
        std::size_t damaged_count = 0;
        for (const auto& [text, retyped] : variants) {
            const bool is_damaged = is_set_aside(name, text);
            damaged_count += is_damaged ? 1 : 0;
            EXPECT_TRUE(is_damaged || retyped.empty() || lenient.contains(retyped))
                << retyped << " in " << text;
        }
        EXPECT_GT(damaged_count, 0U) << name;
    }

    void expect_all_releases_decode(const std::string& name) {
        for (const auto& entry : std::filesystem::recursive_directory_iterator(
                 tests::source_path("tests/compat/data/released"))) {
            if (entry.path().filename() == name) {
                EXPECT_FALSE(is_set_aside(name, text_of_file(entry.path()))) << entry.path();
            }
        }
    }

    std::string folder = std::filesystem::temp_directory_path() / "memberd-saved-XXXXXX";
    std::ostringstream logged;
    std::shared_ptr<spdlog::logger> log = std::make_shared<spdlog::logger>(
        "saved", std::make_shared<spdlog::sinks::ostream_sink_mt>(logged));
    std::shared_ptr<SavedFiles> files;
    std::function<void()> use;
    bool has_settings = false;
};

TEST_F(SavedFilesProperty, HoldsForTheStateAndTheFilesBesideIt) {
    use = [this] {
        const SavedState state = *StateFile(folder, files).load();
        EXPECT_TRUE(
            wire::is_plain_text(state.overrides.maintenance.value_or(Maintenance()).reason));
        for (const KnownCordon& known : state.cordons) {
            EXPECT_LE(known.cordon.reason.size(), kCordonTextBytesMax);
        }
    };
    check("id", word_variants(released("id")));
    check("weights", word_variants("1000 1043 ash\n1000 980 web\n"));
    check("addresses", word_variants("192.0.2.1:7747\n[2001:db8::1]:7747\n"));
    check("lost", word_variants("2026-11-03T14:03:20.000Z 192.0.2.1:7747 ash\n"));
    check("seeds", word_variants("memberd-seeds 1\n192.0.2.1:7747\n"));
    has_settings = true;
    for (const char* const name : {"state", "maintenance", "orders"}) {
        check(name, word_variants(released(name)));
    }
}

TEST_F(SavedFilesProperty, OnlyAStateWithoutTheFileOfSeedsIsFromAnOlderVersion) {
    files = std::make_shared<SavedFiles>(log);
    StateFile file(folder, files);
    SavedState state = *file.load();
    state.generation = 1;
    ASSERT_TRUE(file.save(state));
    EXPECT_FALSE(StateFile(folder, files).load()->is_from_before_seeds);

    state.lost = {
        {"web 1", *parse_endpoint("[2001:db8::1]:7747"), wall_time_in("2026-11-03T14:03:20.123Z")}};
    state.excused_seeds = {*parse_endpoint("192.0.2.1:7747")};
    ASSERT_TRUE(file.save(state));
    EXPECT_EQ(*StateFile(folder, files).load(), state);

    std::filesystem::remove(folder + "/seeds");
    EXPECT_TRUE(StateFile(folder, files).load()->is_from_before_seeds);
}

TEST_F(SavedFilesProperty, HoldsForTheDeclarations) {
    use = [this] {
        files->load(declarations_file(folder), [](std::string_view text) {
            const auto parsed = DeclarationLedger::Saved::parse(text);
            if (parsed) {
                DeclarationLedger("elm", "prod").restore(*parsed, [](const Endpoint&) {
                    return true;
                });
            }
            return parsed.has_value();
        });
    };
    DeclarationLedger::Saved saved{
        "prod", "ash", "192.0.2.1:7747", {*parse_endpoint("192.0.2.2:7747")}, {}, {}};
    saved.declarations.set("ash", Declaration{7, {"web"}, {"db"}, "store", true, 8, true});
    saved.superseded.set("ash", 6);
    EXPECT_FALSE(is_set_aside("declarations", saved.text()));
    check("declarations", json_variants(saved.text()));
    expect_all_releases_decode("declarations");
}

TEST_F(SavedFilesProperty, HoldsForTheInstancesOfPrograms) {
    const Endpoint member = *parse_endpoint("192.0.2.1:7747");
    use = [&] {
        files->load({folder + "/services"}, can_restore_services);
        const std::string text = text_of_file(folder + "/services");
        for (const Document& entry : parse_json(text.empty() ? "[]" : text)) {
            if (const auto restored = RegisteredService::from_saved(os_moment(), entry)) {
                EXPECT_TRUE(is_valid(restored->shown(member)));
            }
        }
    };
    Document first = parse_json(released("services")).at(0);
    first["pid"] = 0U;  // So the instance needs no process.
    first["for_other"] = true;
    Document list = parse_json(
        R"([{"operator_on": "web", "word": {"draining": {"reason": "", "ends": 1}}}, {"boot": 1}])");
    list.push_back(
        RegisteredService::from_saved(os_moment(), first).value().saved(os_moment(), "ash"));
    EXPECT_FALSE(is_set_aside("services", list.dump()));
    check("services", json_variants(list.dump()), {"name", "address"});
    expect_all_releases_decode("services");
    EXPECT_FALSE(is_set_aside("services", R"([{"of_a_later_version": []}])"));
}

TEST_F(SavedFilesProperty, HoldsForTheRegistrationsOfConsulClients) {
    use = [this] {
        const consul::Folder saved(folder, files);
        const auto all = saved.registrations();
        for (const auto& [name, registration] : all) {
            static_cast<void>(consul::service_file_of(registration));
        }
        consul::with_registered_services(Document::object(), all);
        consul::with_registered_checks(Document::object(), all, {}, Document::object(), "ash");
        static_cast<void>(saved.reports());
    };
    check("reports.json", json_variants(released("consul/reports.json")));
    expect_all_releases_decode("reports.json");
    has_settings = true;
    Document registration = *consul::service_registration(parse_json(R"({"Name": "db", "Port": 1,
        "Tags": ["a"], "Meta": {"k": "v"}, "Weights": {"Passing": 2}, "Check": {"TTL": "1h"}})"));
    registration["Written"] = "localhost";
    check("service=db.toml", json_variants(*consul::service_file_of(registration)),
          {"Weights", "Passing", "TTL"});
    expect_all_releases_decode("service=db.toml");
}

TEST_F(SavedFilesProperty, HoldsForTheHistoryWhichKeepsItsOtherLines) {
    const std::string whole =
        R"({"seq":1,"time":"2026-01-01T00:00:00.000000Z","type":"service",)"
        R"("member":{"name":"ash","state":"alive","address":"","zone":"","tags":{"a":"b"}},)"
        R"("instance":{"service":"web","name":"ash/web/1","state":"ready"},"change":"started"})";
    use = [&] {
        History history(folder, 10, log, files);
        history.wait();
        const std::vector<TextLine> lines = text_lines_of_file(folder + "/events.jsonl");
        ASSERT_EQ(history.find("", 10).size(), lines.size());
        EXPECT_EQ(lines.at(lines.size() - 1).text, whole);
    };
    check("events.jsonl", json_variants(whole + '\n' + whole + '\n'));
}

TEST_F(SavedFilesProperty, NoLineOfChurnKeepsAnIndependentOneFromLoading) {
    const std::string first =
        R"({"seq":1,"time":"2026-01-01T00:00:00.000000Z","type":"service",)"
        R"("member":{"name":"ash","services":[{"service":"web","port":80}]},"instance":0})";
    const std::string rest =
        "\n"
        R"({"seq":2,"as":1,"instance":0})"
        "\n"
        R"({"seq":3,"time":"2026-01-01T00:00:00.000000Z","type":"alive","member":{"name":"elm"}})"
        "\n";
    use = [&] {
        History history(folder, 10, log, files);
        history.wait();
        const auto found = history.find("", 10);
        ASSERT_EQ(found.size(), text_lines_of_file(folder + "/churn.jsonl").size());
        EXPECT_EQ(Document::from_msgpack(found.at(found.size() - 1).bytes())["member"]["name"],
                  "elm");
    };
    EXPECT_FALSE(is_set_aside("churn.jsonl", first + rest));
    for (const SavedVariant& variant : json_variants(first + rest)) {
        is_set_aside("churn.jsonl", variant.text);
    }
}

TEST_F(SavedFilesProperty, GoodLinesOutlastADiskThatCannotSyncTheirCopy) {
    std::ofstream(folder + "/lines") << "good\nbad\n";
    FileCalls failing = system_file_calls();
    failing.fsync = [](int) { return -1; };
    const auto is_good = [](std::string_view line) { return line == "good\n"; };

    SavedFiles(log, failing).load_lines({folder + "/lines"}, is_good);
    SavedFiles(log).load_lines({folder + "/lines"}, is_good);

    EXPECT_EQ(text_of_file(folder + "/lines"), "good\n");
    EXPECT_EQ(text_of_file(folder + "/lines.damaged"), "good\nbad\n");
}

}  // namespace
}  // namespace memberd
