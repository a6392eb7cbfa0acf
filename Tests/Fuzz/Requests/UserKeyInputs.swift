import Bytes
import ClusterMetadata
import FuzzDriver
import NodeCore
import Security

/// The keys of users as a link's source sends them: what is accepted survives a round trip.
enum UserKeyInputs {
    /// The first byte of an input for this target.
    static let kind: UInt8 = 214

    static func check(_ payload: ByteSlice) {
        guard let response = try? UserKeys.Response(payload) else { return }
        let bytes = response.bytes
        require((try? UserKeys.Response(bytes))?.bytes == bytes, "the keys decode otherwise")
    }

    static var seeds: [FuzzProgram.Seed] {
        let key = [UInt8](repeating: 7, count: 32)
        let credential = ScramCredential(
            mechanism: .sha256,
            iterations: 4_096,
            salt: [1],
            storedKey: key,
            serverKey: key
        )
        let keys = UserKeys(
            administrators: UserAdministrators(anonymous: .nowhere, includesEveryUser: false),
            isRestored: false,
            credentials: [.credential(user: "app", credential)]
        )
        return [("user-keys", [kind] + UserKeys.Response.keys(keys).bytes.array)]
    }
}
