import Bytes
import FuzzDriver
import KafkaProtocol
import Platform

@testable import LogStorage

/// Any commands that hide records: the state that they make can be stored and read again.
enum ForgedHiding {
    static func check(_ input: inout FuzzInput) {
        let bytes = input.rest()
        var hidden = (try? HiddenRecords(decoding: bytes)) ?? HiddenRecords()
        var (reader, index) = (ByteReader(bytes), UInt64(0))
        while let command = try? HidingCommand(from: &reader) {
            index += 1
            hidden.apply(command, raftIndex: index, logEnd: Offset(1 << 40))
        }
        hidden.rewind(to: index, logEnd: Offset(1 << 20))
        guard let stored = hidden.encoded() else { return }
        require((try? HiddenRecords(decoding: stored)) == hidden, "the state is not read back")
    }

    private static let commands: [HidingCommand] =
        (1...4).map { .hide(act: $0, offsets: Offset(10 * $0)..<Offset(10 * $0 + 10)) }
        + [.finalize(acts: [1]), .reveal(acts: [4, 5])]

    static var commandSeed: [UInt8] {
        var out = ByteWriter()
        for command in commands { command.write(to: &out) }
        return out.finishContiguous().array
    }

    static var storedSeed: [UInt8] {
        var hidden = HiddenRecords()
        for (index, command) in zip(UInt64(1)..., commands) {
            hidden.apply(command, raftIndex: index, logEnd: Offset(100))
        }
        return hidden.encoded()?.array ?? []
    }
}
