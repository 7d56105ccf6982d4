#pragma once

#include <stdbool.h>
#include <stdint.h>

// kalam_intercept_reads sets whether pread asks Go about each file.
void kalam_intercept_reads(bool on);
