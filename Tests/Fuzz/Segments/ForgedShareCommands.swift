import Bytes
import FuzzDriver
import KafkaProtocol
import Platform

@testable import ShareDelivery

/// Any commands of share groups: the state that they make can be stored and read again.
enum ForgedShareCommands {
    static func check(_ input: inout FuzzInput) {
        let bytes = input.rest()
        var table = (try? ShareTable(decoding: bytes)) ?? ShareTable()
        var reader = ByteReader(bytes)
        while let command = try? ShareCommand(from: &reader) { table.apply(command) }
        table.truncate(at: Offset(1 << 40))
        guard let stored = table.encoded() else { return }
        require(
            (try? ShareTable(decoding: stored))?.encoded() == stored,
            "the state is not read back"
        )
    }

    static var seed: [UInt8] {
        let updates = [
            ShareUpdate(3..<5, .accepted), ShareUpdate(6..<9, .released(deliveries: 2, due: 70)),
            ShareUpdate(9..<10, .archiving(deliveries: 5, .exhausted)),
        ]
        var out = ByteWriter()
        for action in [.start(at: 1), .update(updates), .update(updates)] as [ShareCommand.Action] {
            ShareCommand(group: "g", stateEpoch: 1, action).write(to: &out)
        }
        return out.finishContiguous().array
    }
}
