import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Security
import TestSupport
import Testing

struct UserQuotaTests {
    @Test func `a quota follows the user who logged in, and strangers use none`() throws {
        let cluster = try SaslCluster()
        // Several spellings of this name are one string to Swift, and it has escapes on the wire.
        let name = "jose\u{301}"
        let entity = QuotaEntity(user: .named(String(wireBytes: name.utf8)))
        try cluster.nodes.alterSecurity([
            .quota(entity, .requestPercentage, 0.001),
            .quota(QuotaEntity(user: .named("ANONYMOUS")), .requestPercentage, 0.001),
        ])
        func isThrottled(_ user: String) throws -> Bool {
            try cluster.nodes.setUser(String(wireBytes: user.utf8), password: "secret")
            return try cluster.connect { client, _ in
                for _ in 0..<2 {
                    let response = try await client.call(ApiVersionsRequest(), version: 2)
                    expectEqual(response.throttleTimeMs, 0)
                }
                try await expectEqual(client.logIn(.plain, user, "secret").errorCode, 0)
                _ = try await client.call(MetadataRequest(), version: 12)
                return try await client.call(MetadataRequest(), version: 12).throttleTimeMs > 0
            }
        }
        expectTrue(try isThrottled(name))
        expectTrue(try !isThrottled("jos\u{e9}"))
        expectTrue(try !isThrottled("bob"))
        expectTrue(try isThrottled("ANONYMOUS"))
    }
}
