import Glibc

/// How much work a test does: `small` in the gates, and `full` in `make test-long`.
package func sized<Size>(_ small: Size, full: Size) -> Size {
    getenv("TEST_SIZE").map { String(cString: $0) } == "full" ? full : small
}
