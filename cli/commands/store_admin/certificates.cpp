#include "cli/commands/store_admin/certificates.hpp"

#include <memory>
#include <openssl/bio.h>
#include <openssl/bn.h>
#include <openssl/ec.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>

#include "gossip/wire/endpoint.hpp"
#include "membership/addons/keys/files/key_file_access.hpp"

namespace memberd::store {
namespace {

template <auto Free>
struct Freed {
    template <typename T>
    void operator()(T* object) const {
        Free(object);
    }
};

using Bio = std::unique_ptr<BIO, Freed<BIO_free_all>>;
using PrivateKey = std::unique_ptr<EVP_PKEY, Freed<EVP_PKEY_free>>;
using Certificate = std::unique_ptr<X509, Freed<X509_free>>;

struct Identity {
    PrivateKey key;
    Certificate certificate;
};

bool set_random_serial(X509* certificate) {
    const std::unique_ptr<BIGNUM, Freed<BN_free>> number(BN_new());
    return BN_rand(number.get(), 63, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
           BN_to_ASN1_INTEGER(number.get(), X509_get_serialNumber(certificate)) != nullptr;
}

// Issues a certificate; without an `authority`, a self-signed one. It never expires (RFC 5280), and
// is valid from the year 2000, so that a machine with a wrong clock accepts it. `names` is a
// subjectAltName, such as "IP:10.0.0.1,DNS:localhost".
Identity issue(const std::string& unit, const std::string& names, const Identity* authority) {
    Identity made{PrivateKey(EVP_EC_gen("P-256")), Certificate(X509_new())};
    X509* const certificate = made.certificate.get();
    const bool is_authority = authority == nullptr;
    const Identity& issuer = is_authority ? made : *authority;
    X509_NAME* const subject = X509_get_subject_name(certificate);
    const auto add_name = [subject](const char* field, const std::string& text) {
        return X509_NAME_add_entry_by_txt(subject, field, MBSTRING_UTF8,
                                          reinterpret_cast<const unsigned char*>(text.data()),
                                          static_cast<int>(text.size()), -1, 0) == 1;
    };
    X509V3_CTX context{};
    X509V3_set_ctx(&context, issuer.certificate.get(), certificate, nullptr, nullptr, 0);
    const auto add_extension = [&](int kind, const std::string& value) {
        const std::unique_ptr<X509_EXTENSION, Freed<X509_EXTENSION_free>> extension(
            X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str()));
        return extension && X509_add_ext(certificate, extension.get(), -1) == 1;
    };
    // No Common Name: etcd's gateway refuses such a certificate once authentication is enabled.
    const bool is_made =
        made.key && certificate != nullptr && X509_set_version(certificate, 2) == 1 &&
        set_random_serial(certificate) && add_name("O", "memberd") && add_name("OU", unit) &&
        ASN1_TIME_set_string_X509(X509_getm_notBefore(certificate), "20000101000000Z") == 1 &&
        ASN1_TIME_set_string_X509(X509_getm_notAfter(certificate), "99991231235959Z") == 1 &&
        X509_set_issuer_name(certificate, X509_get_subject_name(issuer.certificate.get())) == 1 &&
        X509_set_pubkey(certificate, made.key.get()) == 1 &&
        add_extension(NID_subject_key_identifier, "hash") &&
        add_extension(NID_authority_key_identifier, "keyid") &&
        add_extension(NID_basic_constraints,
                      is_authority ? "critical,CA:TRUE" : "critical,CA:FALSE") &&
        // Strict clients, such as Python since 3.13, refuse an authority without a key usage.
        (is_authority ? add_extension(NID_key_usage, "critical,keyCertSign,cRLSign")
                      : add_extension(NID_ext_key_usage, "serverAuth,clientAuth")) &&
        (names.empty() || add_extension(NID_subject_alt_name, names)) &&
        X509_sign(certificate, issuer.key.get(), EVP_sha256()) > 0;
    return is_made ? std::move(made) : Identity();
}

std::string text_of(const Bio& memory) {
    char* data = nullptr;
    const long size = BIO_get_mem_data(memory.get(), &data);
    return {data, static_cast<std::size_t>(size)};
}

std::string pem_of(X509* certificate) {
    const Bio memory(BIO_new(BIO_s_mem()));
    PEM_write_bio_X509(memory.get(), certificate);
    return text_of(memory);
}

std::string pem_of(EVP_PKEY* key) {
    const Bio memory(BIO_new(BIO_s_mem()));
    PEM_write_bio_PKCS8PrivateKey(memory.get(), key, nullptr, nullptr, 0, nullptr, nullptr);
    return text_of(memory);
}

std::string alternative_names(const std::vector<std::string>& addresses) {
    std::string result;
    for (const std::string& address : addresses) {
        const bool is_ip = parse_ip(address).has_value();
        result += fmt::format("{}{}:{}", result.empty() ? "" : ",", is_ip ? "IP" : "DNS", address);
    }
    return result;
}

// Empty if the file can't be read.
Bio read_pem(const std::string& file) {
    constexpr std::size_t kPemBytesMax = 65'536;
    Bio memory(BIO_new(BIO_s_mem()));
    if (const Result<std::string> text = read_key_file(file, kPemBytesMax)) {
        BIO_write(memory.get(), text->data(), static_cast<int>(text->size()));
    }
    return memory;
}

Error not_made() {
    return {ErrorCode::System, "OpenSSL can't make a certificate"};
}

}  // namespace

Status make_authority(const std::string& key_folder) {
    const CertificateFiles files(key_folder);
    if (access(files.authority.c_str(), F_OK) == 0) {
        return {};
    }
    const Identity authority = issue("store authority", "", nullptr);
    const Identity client = authority.key ? issue("store client", "", &authority) : Identity();
    if (!client.key) {
        return not_made();
    }
    // The authority comes last: it stands for all three.
    for (const auto& [file, text] :
         {std::pair(files.client, pem_of(client.certificate.get()) + pem_of(client.key.get())),
          std::pair(files.authority_key, pem_of(authority.key.get())),
          std::pair(files.authority, pem_of(authority.certificate.get()))}) {
        if (Status written = write_key_file(file, text); !written) {
            return written;
        }
    }
    return {};
}

Result<std::string> make_machine_certificate(const std::string& key_folder,
                                             const std::vector<std::string>& addresses) {
    const CertificateFiles files(key_folder);
    const Identity authority{
        PrivateKey(PEM_read_bio_PrivateKey(read_pem(files.authority_key).get(), nullptr, nullptr,
                                           nullptr)),
        Certificate(PEM_read_bio_X509(read_pem(files.authority).get(), nullptr, nullptr, nullptr))};
    const auto& [key, certificate] = authority;
    if (!certificate || !key || X509_check_private_key(certificate.get(), key.get()) != 1) {
        return Error{ErrorCode::BadInput,
                     fmt::format("{} and {} are missing or damaged: copy them again from another "
                                 "machine",
                                 files.authority, files.authority_key)};
    }
    const Identity machine = issue("store", alternative_names(addresses), &authority);
    if (!machine.key) {
        return not_made();
    }
    return pem_of(machine.certificate.get()) + pem_of(machine.key.get());
}

bool is_equivalent(const std::string& present, const std::string& fresh) {
    const auto reader = [](const std::string& pem) {
        return Bio(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())));
    };
    const Certificate a(PEM_read_bio_X509(reader(present).get(), nullptr, nullptr, nullptr));
    const Certificate b(PEM_read_bio_X509(reader(fresh).get(), nullptr, nullptr, nullptr));
    const PrivateKey key(PEM_read_bio_PrivateKey(reader(present).get(), nullptr, nullptr, nullptr));
    const auto have_same = [&](int kind) {
        X509_EXTENSION* const of_a = X509_get_ext(a.get(), X509_get_ext_by_NID(a.get(), kind, -1));
        X509_EXTENSION* const of_b = X509_get_ext(b.get(), X509_get_ext_by_NID(b.get(), kind, -1));
        return of_a != nullptr && of_b != nullptr &&
               ASN1_OCTET_STRING_cmp(X509_EXTENSION_get_data(of_a),
                                     X509_EXTENSION_get_data(of_b)) == 0;
    };
    return a && b && key && X509_check_private_key(a.get(), key.get()) == 1 &&
           have_same(NID_authority_key_identifier) && have_same(NID_subject_alt_name);
}

}  // namespace memberd::store
