//go:build !linux

package kafka

// ioctlUnread is FIONREAD of macOS and the BSDs, which package unix does not define.
const ioctlUnread = 0x4004667f
