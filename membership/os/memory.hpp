// Makes `new` wait instead of ending the process when memory runs out: a shortage often passes.
#pragma once

namespace memberd {

// Call this once, when the process begins. It also sets a small reserve aside for the first
// allocation that fails.
void wait_for_memory();

// Refills the reserve; call this periodically. Returns true if a shortage has just ended.
bool has_lacked_memory();

}  // namespace memberd
