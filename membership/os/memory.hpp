// The agent's heap. `new` waits instead of ending the process when memory runs out, because a
// shortage often passes; and memory that is free again returns to the system.
#pragma once

#include <ctime>

namespace memberd {

// Call this once, when the process begins. It also sets a small reserve aside for the first
// allocation that fails.
void wait_for_memory();

// Refills the reserve; call this periodically. Returns true if a shortage has just ended.
bool has_lacked_memory();

// Makes all threads allocate from one heap; call this before the first one starts. By default, each
// thread has its own, whose free memory no other can use, and whose end HeapTrimmer can't return.
void use_one_heap();

// The allocator keeps the free pages between used ones, so a burst of events or a long answer would
// leave the process large for ever.
class HeapTrimmer {
  public:
    // Call this once a second. It trims only after the process has worked for a while, so trimming
    // takes a small part of the CPU time.
    void tick();

  private:
    std::clock_t trimmed_at_ = 0;  // CPU time of the process
};

}  // namespace memberd
