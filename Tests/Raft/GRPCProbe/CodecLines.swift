import Bytes
import Glibc
import RaftGRPC

/// Our codec as a filter, for another implementation to compare itself with.
enum CodecLines {
    static func serve() {
        while let line = readLine() {
            let words = line.split(separator: " ", omittingEmptySubsequences: false)
            let response = words.count == 2 ? respond(String(words[0]), words[1]) : nil
            print(response ?? "error")
            // Whoever asks waits for the line.
            fflush(nil)
        }
    }

    private static func respond(_ name: String, _ hexadecimal: Substring) -> String? {
        guard let bytes = [UInt8](hexadecimal: hexadecimal.utf8) else { return nil }
        return MessageCatalog.reencoded(name, ByteSlice(bytes))?.array.hexadecimal
    }
}
