import Synchronization

@testable import chronik

/// Records the output; given a reply, it is an interactive terminal of 40 columns.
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
