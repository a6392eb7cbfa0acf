import Bytes
import KafkaProtocol
import Platform
import Security
import TestSupport
import Testing

@testable import ClientWorkarounds
@testable import NodeClient
@testable import NodeCore
@testable import Operations

/// The three layouts in which a client's identity goes to another node.
struct ForwardedIdentityTests {
    private let frame = ByteSlice([0, 1, 0, 12])

    private func client(groups count: Int, listener: String = "") -> ClientIdentity {
        let groups = (0..<count).map { Principal(group: "g\($0)") }
        return ClientIdentity(
            principal: Principal(user: "u"),
            groups: groups,
            host: "::1",
            listener: listener
        )
    }

    private func groupRequest(groups count: Int) -> ForwardedGroupRequest {
        let client = client(groups: count)
        return ForwardedGroupRequest(
            principal: client.principal,
            groups: client.groups,
            peer: "[::1]:1",
            listener: "L",
            frame: frame
        )
    }

    /// Nodes of release 0.5.0 read the first two.
    @Test func `without groups the bytes are those of the first version`() {
        func bytes(_ head: [UInt8], _ texts: String...) -> [UInt8] {
            head + texts.flatMap { [0, UInt8($0.utf8.count)] + $0.utf8 } + frame.array
        }
        let forwarded = ForwardedClient(node: 1, identity: client(groups: 0, listener: "admin"))
        expectEqual(
            forwarded.prepended(to: frame).array,
            bytes([255, 0, 0, 0, 1], "User:u", "::1", "admin")
        )
        expectEqual(
            ForwardedRequest(from: client(groups: 0), frame: frame).encoded().array,
            bytes([1], "User:u", "::1")
        )
        expectEqual(groupRequest(groups: 0).encoded().array, bytes([1], "User:u", "[::1]:1", "L"))
    }

    @Test(arguments: [0, 1, ClientIdentity.maxGroups])
    func `the groups arrive`(count: Int) throws {
        let client = client(groups: count)
        let (forwarded, rest) = try ForwardedClient.split(
            ForwardedClient(node: 1, identity: client).prepended(to: frame)
        )
        expectEqual(forwarded?.identity, client)
        expectEqual(rest, frame)
        let request = ForwardedRequest(from: client, frame: frame)
        try expectEqual(ForwardedRequest(decoding: request.encoded()).groups, client.groups)
        try expectEqual(ForwardedRequest(decoding: request.encoded()), request)
        let ofGroup = groupRequest(groups: count)
        try expectEqual(ForwardedGroupRequest(decoding: ofGroup.encoded()), ofGroup)
    }

    @Test func `more groups than a token may have are refused`() {
        let client = client(groups: ClientIdentity.maxGroups + 1)
        let payload = ForwardedClient(node: 1, identity: client).prepended(to: frame)
        #expect(throws: MalformedBytes.self) { try ForwardedClient.split(payload) }
    }
}
