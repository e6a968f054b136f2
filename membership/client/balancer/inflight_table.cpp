#include "membership/client/balancer/inflight_table.hpp"

#include <algorithm>
#include <cstdlib>
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "detector/base/owned_fd.hpp"
#include "membership/ring/ring.hpp"

namespace memberd {
namespace {

constexpr std::size_t kBlockNumbers = 8;
constexpr std::size_t kBlockBytes = kBlockNumbers * sizeof(std::uint64_t);
constexpr std::size_t kFileBlocksMax = 1024;  // bounds the work of each call
constexpr unsigned kCountBits = 16;
constexpr std::uint64_t kCountMax = (std::uint64_t{1} << kCountBits) - 1;

// A program locks its blocks of the shared file, so an unlocked block shows that its owner died.
bool set_lock(int file, std::size_t block, short type) {
    struct flock lock{};

    lock.l_type = type;
    lock.l_whence = SEEK_SET;
    lock.l_start = static_cast<off_t>(block * kBlockBytes);
    lock.l_len = kBlockBytes;
    return ::fcntl(file, F_OFD_SETLK, &lock) == 0;
}

// A write beyond RLIMIT_FSIZE would end the program with SIGXFSZ. The limit may change at any time.
bool write_at(int file, std::size_t offset, const std::uint64_t* numbers, std::size_t bytes) {
    rlimit limit{};
    return ::getrlimit(RLIMIT_FSIZE, &limit) == 0 && offset + bytes <= limit.rlim_cur &&
           ::pwrite(file, numbers, bytes, static_cast<off_t>(offset)) ==
               static_cast<ssize_t>(bytes);
}

bool clear(int file, std::size_t block) {
    constexpr std::uint64_t kNothing[kBlockNumbers] = {};
    return write_at(file, block * kBlockBytes, kNothing, kBlockBytes);
}

// Any user may create files in /dev/shm, so trust the shared file only if it is private to ours.
OwnedFd open_file(const std::string& path) {
    OwnedFd file(
        ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0600));

    struct stat status{};

    if (file &&
        (::fstat(file.get(), &status) != 0 || !S_ISREG(status.st_mode) ||
         status.st_uid != ::geteuid() || (status.st_mode & 077U) != 0 || status.st_nlink != 1)) {
        return {};
    }
    return file;
}

std::string real_path(const std::string& path) {
    char* const found = ::realpath(path.c_str(), nullptr);
    std::string real = found == nullptr ? path : found;
    std::free(found);  // NOLINT(*no-malloc)
    return real;
}

}  // namespace

MachineRequests::MachineRequests(const std::string& agent, std::string path)
    : agent_(real_path(agent)),
      path_(std::move(path)) {}

MachineRequests::~MachineRequests() {
    leave_to_parent();
}

std::uint64_t MachineRequests::id_of(std::string_view instance) const {
    return ring_key_hash(agent_ + "\n" + std::string(instance)) >> kCountBits;
}

// A program may change its user after it has connected.
std::string MachineRequests::file_path() const {
    return path_.empty() ? "/dev/shm/memberd-requests-" + std::to_string(::geteuid()) : path_;
}

void MachineRequests::open() {
    if (is_opened_ || is_inherited_) {
        return;
    }
    const std::lock_guard lock(mutex_);
    if (!is_opened_) {
        file_ = open_file(file_path()).release();
        is_opened_ = true;
    }
}

void MachineRequests::open_again() {
    const OwnedFd file = open_file(file_path());
    if (!file) {
        return;
    }
    const std::size_t count = blocks_count_.exchange(0);
    // Replace the descriptor atomically, because other threads may be writing to it.
    ::dup3(file.get(), file_, O_CLOEXEC);
    while (blocks_count_ < count && claim_block()) {
    }
}

bool MachineRequests::is_own(std::size_t block) const {
    const auto end = blocks_.begin() + static_cast<std::ptrdiff_t>(blocks_count_.load());
    return std::find(blocks_.begin(), end, block) != end;
}

bool MachineRequests::claim_block() {
    const int file = file_;
    const std::size_t count = blocks_count_;
    std::size_t block = count == 0 ? 0 : blocks_[count - 1] + 1;
    while (block < kFileBlocksMax && !set_lock(file, block, F_WRLCK)) {
        ++block;
    }
    is_full_ = count == kBlocksMax || block == kFileBlocksMax || !clear(file, block);
    if (!is_full_) {
        blocks_[count] = static_cast<std::uint32_t>(block);
        blocks_count_ = count + 1;
    } else {
        set_lock(file, block, F_UNLCK);
    }
    return !is_full_;
}

int MachineRequests::reserve_cell() {
    open();
    if (file_ < 0) {
        return -1;
    }
    const std::lock_guard lock(mutex_);
    if (free_.empty()) {
        const auto first = static_cast<int>(blocks_count_ * kBlockNumbers);
        if (is_full_ || !claim_block()) {
            return -1;
        }
        for (int i = kBlockNumbers; i > 0; --i) {
            free_.push_back(first + i - 1);
        }
    }
    const int cell = free_.back();
    free_.pop_back();
    return cell;
}

void MachineRequests::release_cell(int cell) {
    if (!is_inherited_) {
        write(cell, 0, 0);
        const std::lock_guard lock(mutex_);
        free_.push_back(cell);
    }
}

void MachineRequests::write(int cell, std::uint64_t id, std::uint64_t count) {
    const auto index = static_cast<std::size_t>(cell);
    const std::size_t own = index / kBlockNumbers;
    const int file = file_;
    if (file < 0 || own >= blocks_count_) {
        return;
    }
    const std::uint64_t number = count == 0 ? 0 : (id << kCountBits) | std::min(count, kCountMax);
    const std::size_t offset =
        blocks_[own] * kBlockBytes + index % kBlockNumbers * sizeof(std::uint64_t);
    write_at(file, offset, &number, sizeof number);
}

MachineRequests::Numbers MachineRequests::read() const {
    struct stat status{};

    const int file = file_;
    if (file < 0 || ::fstat(file, &status) != 0) {
        return {};
    }
    const auto size =
        std::min(static_cast<std::size_t>(status.st_size) / kBlockBytes, kFileBlocksMax);
    Numbers numbers(size * kBlockNumbers);
    const ssize_t bytes = ::pread(file, numbers.data(), size * kBlockBytes, 0);
    numbers.resize(static_cast<std::size_t>(std::max<ssize_t>(bytes, 0)) / kBlockBytes *
                   kBlockNumbers);
    return numbers;
}

MachineRequests::Counts MachineRequests::others() {
    open();
    Numbers numbers = read();
    for (std::size_t i = 0; i < blocks_count_; ++i) {
        const std::size_t first = blocks_[i] * kBlockNumbers;
        if (first < numbers.size()) {
            std::fill_n(numbers.begin() + static_cast<std::ptrdiff_t>(first), kBlockNumbers, 0);
        }
    }
    std::erase(numbers, 0);
    std::ranges::sort(numbers);
    Counts counts;
    for (const std::uint64_t number : numbers) {
        const std::uint64_t id = number >> kCountBits;
        if (counts.empty() || counts.back().first != id) {
            counts.emplace_back(id, 0);
        }
        counts.back().second += number & kCountMax;
    }
    return counts;
}

void MachineRequests::tidy() {
    struct stat held{};

    struct stat there{};

    if (file_ < 0 || is_inherited_) {
        return;
    }
    const std::lock_guard lock(mutex_);
    const bool is_there = ::stat(file_path().c_str(), &there) == 0;
    if (::fstat(file_, &held) == 0 &&
        (!is_there || held.st_ino != there.st_ino || held.st_dev != there.st_dev)) {
        open_again();
        return;
    }
    const Numbers numbers = read();
    for (std::size_t block = 0; block < numbers.size() / kBlockNumbers; ++block) {
        const auto first = numbers.begin() + static_cast<std::ptrdiff_t>(block * kBlockNumbers);
        const bool is_empty =
            std::all_of(first, first + kBlockNumbers, [](auto number) { return number == 0; });
        if (!is_empty && !is_own(block) && set_lock(file_, block, F_WRLCK)) {
            clear(file_, block);
            set_lock(file_, block, F_UNLCK);
        }
    }
}

void MachineRequests::leave_to_parent() {
    is_inherited_ = true;
    const OwnedFd inherited(file_.exchange(-1));
}

RequestsTold::RequestsTold(std::shared_ptr<MachineRequests> machine, std::string_view instance)
    : machine_(std::move(machine)),
      id_(machine_->id_of(instance)) {}

RequestsTold::~RequestsTold() {
    if (cell_ >= 0) {
        machine_->release_cell(cell_);
    }
}

void RequestsTold::tell(const std::atomic<std::uint64_t>& count) {
    if (changes_.fetch_add(1) != 0) {
        return;  // Another thread is writing, and will write this number too.
    }
    std::uint64_t written = 1;
    do {
        cell_ = cell_ == kNotTaken ? machine_->reserve_cell() : cell_;
        if (cell_ >= 0) {
            machine_->write(cell_, id_, count.load());
        }
    } while (!changes_.compare_exchange_strong(written, 0));
}

}  // namespace memberd
