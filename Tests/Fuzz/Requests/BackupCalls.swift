import Bytes
import FuzzDriver

@testable import Backup
@testable import LogMaintenance

/// The node calls about recovery points and lost objects: what is accepted survives a round trip.
enum BackupCalls {
    /// The first byte of an input for this target.
    static let kind: UInt8 = 78

    static func check(_ payload: ByteSlice) {
        if let message = try? LostObjectsCall.Message(decoding: payload) {
            let again = try? LostObjectsCall.Message(decoding: message.encoded())
            require(again == message, "\(message) decodes otherwise")
        }
        _ = try? PointStatus(decoding: payload)
    }

    static var seeds: [FuzzProgram.Seed] {
        [("call-lost-objects", [kind, 1, 0, 0, 0, 1] + [UInt8](repeating: 1, count: 20))]
    }
}
