// What the cluster's own store writes on a machine, how others find it, and what it says about
// itself.
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cli/commands/store_admin/certificates.hpp"
#include "cli/commands/store_admin/clone.hpp"
#include "cli/commands/store_admin/discovery.hpp"
#include "cli/commands/store_admin/report.hpp"
#include "cli/commands/store_admin/settings.hpp"
#include "membership/addons/services/files/service_file.hpp"

namespace memberd::store {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

const StoreMachine kAsh{"ash", "10.0.0.1", true};

Document instance(const std::string& id, const std::string& address, bool has_tls = true) {
    return {{"service", "memberd-store"},
            {"state", "ready"},
            {"host", address.substr(0, address.find(':'))},
            {"port", std::stoi(address.substr(address.find(':') + 1))},
            {"tags", {{"id", id}, {"tls", has_tls ? "yes" : "no"}}}};
}

Document member(const std::string& name,
                const Document& service,
                const std::string& state = "alive") {
    return {{"name", name}, {"state", state}, {"services", Document::array({service})}};
}

TEST(StoreSettings, TellWhoThisMachinesEtcdIs) {
    const EtcdIdentity own = identity_in(
        etcd_settings({"a \"b\"", "[fd00::1]"}, {"https://10.0.0.2:7750"}, "7", "/my keys"));

    EXPECT_EQ(own.name, "a \"b\"");
    EXPECT_EQ(own.host, "[fd00::1]");
    EXPECT_EQ(own.cluster, (std::vector<std::string>{"[fd00::1]", "10.0.0.2"}));
    EXPECT_EQ(own.key_folder, "/my keys");
    EXPECT_EQ(identity_in("").host, "");
}

TEST(StoreSettings, TheFirstMachineBeginsAStoreAndOthersJoinIt) {
    const std::string first = etcd_settings(kAsh, {}, "7", "/keys");
    const std::string second = etcd_settings(kAsh, {"https://10.0.0.2:7750"}, "7", "/keys");

    EXPECT_THAT(first, HasSubstr("initial-cluster-state: new\n"));
    EXPECT_THAT(first, HasSubstr("initial-cluster: \"ash=https://10.0.0.1:7750\"\n"));
    EXPECT_THAT(first, HasSubstr("trusted-ca-file: \"/keys/store-ca.pem\"\n"));
    EXPECT_THAT(second, HasSubstr("initial-cluster-state: existing\n"));
    EXPECT_THAT(second, HasSubstr("\npre-vote: true\n")) << "it takes no leader away";
    EXPECT_THAT(second, HasSubstr(",other0=https://10.0.0.2:7750\"\n"));
}

TEST(StoreSettings, WithoutKeysItListensOnlyOnLoopback) {
    const std::string text = etcd_settings({"ash", "127.0.0.1", false}, {}, "7", "");

    EXPECT_THAT(text, HasSubstr("listen-client-urls: http://127.0.0.1:7749\n"));
    EXPECT_THAT(text, HasSubstr("listen-peer-urls: http://127.0.0.1:7750\n"));
    EXPECT_THAT(text, Not(HasSubstr("0.0.0.0")));
    EXPECT_THAT(text, Not(HasSubstr("https")));
}

TEST(StoreSettings, ANameStaysOneName) {
    const std::string name = name_in_etcd("a=b, \"c\"\n");
    const std::string text = etcd_settings({name, "10.0.0.1", true}, {}, "7", "/keys");

    EXPECT_THAT(text, HasSubstr("\nname: \"a_b__\\\"c\\\"\\n\"\n"));
}

TEST(StoreSettings, TheAgentReadsTheServiceFile) {
    const auto file = services::parse_service_file(service_file_text("7", true), "x.toml");

    ASSERT_TRUE(file) << file.error().text;
    EXPECT_EQ(file->offer.service, "memberd-store");
    EXPECT_EQ(file->unit, "memberd-store.service");
}

TEST(StoreDiscovery, FindsTheMachinesOfTheNewestStore) {
    const Document members =
        Document::array({member("ash", instance("7", "10.0.0.1:7749")),
                         member("birch", instance("8", "10.0.0.2:7749")),
                         member("cedar", instance("8", "10.0.0.3:7749"), "dead"),
                         {{"name", "dogwood"}}});

    const DiscoveredStore found = find_store(members, "dogwood");

    EXPECT_EQ(found.id, "8");
    EXPECT_THAT(found.endpoints(), ElementsAre("10.0.0.2:7749"));
    EXPECT_EQ(found.hosts.size(), 2U) << "the dead one belongs to it too";
}

TEST(StoreDiscovery, AMachineThatIsNotWellIsAskedAllTheSame) {
    Document sick = instance("8", "10.0.0.2:7749");
    sick["state"] = "unhealthy";
    const Document members =
        Document::array({member("ash", instance("7", "10.0.0.1:7749")), member("birch", sick),
                         member("cedar", instance("8", "10.0.0.3:7749"), "dead")});

    EXPECT_THAT(find_store(members, "ash").endpoints(), ElementsAre("10.0.0.2:7749"))
        << "it works again first";
}

// After a power cut, a copy may be all that the cluster knows of the store.
TEST(StoreDiscovery, AMachineOfTheStoreAlsoAsksItself) {
    ClusterFacts facts;
    facts.found = {"8", true, {{"elm", "10.0.0.4:7749"}}};
    facts.own = {"8", true, {{"ash", "10.0.0.1:7749"}}};

    EXPECT_THAT(facts.store().endpoints, ElementsAre("10.0.0.4:7749", "10.0.0.1:7749"));

    facts.found.hosts.push_back(facts.own.hosts.front());
    EXPECT_THAT(facts.store().endpoints, ElementsAre("10.0.0.4:7749", "10.0.0.1:7749"));

    facts.own.id = "7";
    facts.found.hosts.pop_back();
    EXPECT_THAT(facts.store().endpoints, ElementsAre("10.0.0.4:7749")) << "its own is an old one";

    facts.found = {};
    EXPECT_THAT(facts.store().endpoints, ElementsAre("10.0.0.1:7749")) << "no other is known";
}

TEST(StoreDiscovery, OnlyItsOwnMachineUsesAStoreWithoutTls) {
    const Document members = Document::array({member("ash", instance("7", ":0", false))});

    EXPECT_THAT(find_store(members, "ash").endpoints(), ElementsAre("127.0.0.1:7749"));
    EXPECT_THAT(find_store(members, "birch").endpoints(), IsEmpty());
    EXPECT_TRUE(check_access(find_store(members, "ash"), ""));
    EXPECT_THAT(check_access(find_store(members, "birch"), "").error().text,
                HasSubstr("store of ash serves only that machine"));
}

TEST(StoreDiscovery, SaysWhichCertificatesAreMissing) {
    const Document members = Document::array({member("ash", instance("7", "10.0.0.1:7749"))});

    const Status access = check_access(find_store(members, "birch"), "/none/keys");

    ASSERT_FALSE(access);
    EXPECT_EQ(access.error().text, "copy the files store-*.pem in /none/keys from ash");
}

TEST(StoreDiscovery, ANewStoreCountsEvenIfTheClockIsWrong) {
    const std::string old = new_store_id("");

    EXPECT_GT(new_store_id("9999999999-ffffffff"), "9999999999-ffffffff");
    EXPECT_GT(old, "1");
}

class StoreCertificates : public ::testing::Test {
  public:
    StoreCertificates() {
        std::string pattern = "/tmp/memberd-store-XXXXXX";
        folder_ = mkdtemp(pattern.data());
    }

    ~StoreCertificates() override { std::filesystem::remove_all(folder_); }

    void SetUp() override {
        // NOLINTNEXTLINE(concurrency-mt-unsafe,bugprone-command-processor): the test's own command
        if (std::system("command -v openssl >/dev/null") != 0) {
            GTEST_SKIP() << "this needs the program openssl";
        }
    }

    // What openssl says about the certificate of a machine.
    [[nodiscard]] int verify(const std::string& options) const {
        const std::string command = "openssl verify -CAfile " +
                                    CertificateFiles(folder_).authority + " " + options + " " +
                                    folder_ + "/machine >/dev/null 2>&1";
        // NOLINTNEXTLINE(concurrency-mt-unsafe,bugprone-command-processor): the test's own command
        return std::system(command.c_str());
    }

    void certify() const {
        const auto certificate = make_machine_certificate(folder_, {"10.0.0.1", "::1", "ash"});
        ASSERT_TRUE(certificate) << certificate.error().text;
        std::ofstream(folder_ + "/machine") << *certificate;
    }

    std::string folder_;
};

TEST_F(StoreCertificates, AreForTheMachinesAddressesOnly) {
    ASSERT_TRUE(make_authority(folder_));

    certify();

    EXPECT_EQ(verify("-purpose sslserver -verify_ip 10.0.0.1"), 0);
    EXPECT_EQ(verify("-purpose sslclient -verify_ip ::1"), 0);
    EXPECT_EQ(verify("-purpose sslserver -verify_hostname ash"), 0);
    EXPECT_NE(verify("-purpose sslserver -verify_ip 10.0.0.2"), 0);
}

// Python 3.13 and later verify so.
TEST_F(StoreCertificates, PassAStrictVerification) {
    ASSERT_TRUE(make_authority(folder_));

    certify();

    EXPECT_EQ(verify("-x509_strict -purpose sslserver"), 0);
}

TEST_F(StoreCertificates, AnAuthorityIsMadeOnlyOnce) {
    ASSERT_TRUE(make_authority(folder_));
    certify();

    ASSERT_TRUE(make_authority(folder_));

    EXPECT_EQ(verify(""), 0);
}

// Three machines, of which `answering` answer.
Report report(const std::vector<std::string>& answering) {
    Report result;
    result.facts.found = {"7", true, {{"ash", "10.0.0.1:7749"}}};
    for (const char* const name : {"ash", "birch", "cedar"}) {
        result.etcd_members.push_back({name, name, "", "", false});
    }
    for (const std::string& name : answering) {
        result.health[name] = {name, "", "ash", "3.4.23", 1'200'000, 1'000'000, false};
    }
    return result;
}

TEST(StoreReport, SaysHowManyMayFailAndWhatToDo) {
    EXPECT_EQ(state_sentence(report({"ash", "birch", "cedar"})),
              "The store works. 1 of its 3 machines may fail.");
    EXPECT_EQ(next_sentence(report({"ash", "birch", "cedar"})), "");
    EXPECT_EQ(state_sentence(report({"ash", "birch"})),
              "The store works, but without cedar. If one more machine fails, it stops.");
    EXPECT_THAT(next_sentence(report({"ash", "birch"})), HasSubstr("memberctl setup --store"));
}

TEST(StoreReport, NamesTheWayOutWhenTheMajorityIsLost) {
    const Report one = report({"birch"});

    EXPECT_EQ(state_sentence(one),
              "The store doesn't work: it needs 2 of its 3 machines, and only birch answers.");
    EXPECT_THAT(next_sentence(one), HasSubstr("Start ash and cedar again"));
    EXPECT_THAT(next_sentence(one), HasSubstr("`memberctl store restore` on birch"));
}

TEST(StoreReport, DoesNotRelyOnAnAgentThatHearsNobody) {
    Report one = report({"birch"});
    one.facts.members = Document::array({member("ash", {}), member("cedar", {})});
    one.facts.may_be_wrong = true;

    EXPECT_THAT(next_sentence(one), HasSubstr("Start ash and cedar again"));
    EXPECT_THAT(next_sentence(one), HasSubstr("`memberctl store restore` on birch"));
}

// A new store costs more than a pause.
TEST(StoreReport, NamesNoNewStoreWhileTheMachinesAreThere) {
    Report one = report({"birch"});
    one.facts.members = Document::array({member("ash", {}), member("cedar", {}, "dead")});

    EXPECT_THAT(next_sentence(one), HasSubstr("Start cedar again"));
    EXPECT_THAT(next_sentence(one), HasSubstr("`systemctl status memberd-store` on ash"));
    EXPECT_THAT(next_sentence(one), Not(HasSubstr("restore")));

    Report learner;
    learner.facts.found = {"7", true, {{"elm", "10.0.0.4:7749"}}};
    learner.learners = {"elm"};
    learner.problem = "refused";
    EXPECT_EQ(state_sentence(learner), "The store doesn't work: only copies of it answer.");
    EXPECT_THAT(next_sentence(learner), Not(HasSubstr("restore")));
    EXPECT_THAT(next_sentence(learner), Not(HasSubstr("elm")));
}

}  // namespace
}  // namespace memberd::store
