#include "detector/base/owned_fd.hpp"

#include <gtest/gtest.h>

namespace memberd {
namespace {

TEST(OwnedFd, OnlyTheLastOwnerCloses) {
    OwnedFd last(::open("/dev/null", O_RDONLY | O_CLOEXEC));
    const int replaced = last.get();
    int abandoned = -1;
    {
        Pipe ends;
        ASSERT_TRUE(ends.open());
        last = std::move(ends.reader);
        abandoned = ends.writer.get();
    }
    EXPECT_EQ(::fcntl(last.get(), F_GETFD), FD_CLOEXEC);
    EXPECT_EQ(::fcntl(replaced, F_GETFD), -1);
    EXPECT_EQ(::fcntl(abandoned, F_GETFD), -1);
}

TEST(OwnedFd, AFailedCloseKeepsErrno) {
    OwnedFd not_open(1'000'000);
    errno = ENOSPC;
    not_open.reset();
    EXPECT_EQ(errno, ENOSPC);
    EXPECT_FALSE(not_open);
}

}  // namespace
}  // namespace memberd
