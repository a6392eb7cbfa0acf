import COpenSSL

/// OpenSSL's queue of errors on this thread.
enum ErrorQueue {
    /// Clears the queue if it is not empty; this runs before every record, and peeking is cheaper.
    static func clear() { if ERR_peek_error() != 0 { ERR_clear_error() } }

    /// Returns the first error and empties the queue.
    static func take() -> (code: UInt, text: String) {
        let code = ERR_get_error()
        ERR_clear_error()
        guard code != 0 else { return (0, "no reason given") }
        guard let reason = ERR_reason_error_string(code) else { return (code, "error \(code)") }
        return (code, String(cString: reason))
    }
}
