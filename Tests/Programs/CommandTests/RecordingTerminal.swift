import Synchronization

@testable import chronik

/// Keeps what is written; with an answer, it is a terminal of 40 columns.
final class RecordingTerminal: Terminal {
    private let reply: String?
    private let written = Mutex<[OutputStream: [UInt8]]>([:])

    init(reply: String? = nil) { self.reply = reply }

    var isInteractive: Bool { reply != nil }

    func columns(of stream: OutputStream) -> Int? { isInteractive ? 40 : nil }

    func write(_ bytes: [UInt8], to stream: OutputStream) {
        written.withLock { $0[stream, default: []] += bytes }
    }

    func readLine() -> String? { reply }

    func text(of stream: OutputStream) -> String {
        String(decoding: written.withLock { $0[stream] ?? [] }, as: UTF8.self)
    }
}
