import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import KafkaServer

struct QuotaAccountTests {
    @Test func `credit never exceeds a second of the rate`() {
        var bucket = TokenBucket(rate: 100, now: 0)
        bucket.advance(to: MonotonicTime(.seconds(3_600)), rate: 100)
        bucket.charge(100)
        expectEqual(bucket.delay(until: bucket.end), 0)
        bucket.charge(50)
        expectEqual(bucket.delay(until: bucket.end), .milliseconds(500))
    }

    @Test func `a later charge does not delay an earlier one, and a new rate applies to both`() {
        var bucket = TokenBucket(rate: 100, now: 0)
        bucket.charge(300)
        let first = bucket.end
        bucket.charge(400)
        expectEqual(bucket.delay(until: first), .seconds(2))
        bucket.advance(to: MonotonicTime(.seconds(1)), rate: 50)
        expectEqual(bucket.delay(until: first), .seconds(2))
        expectEqual(bucket.delay(until: bucket.end), .seconds(10))
    }

    @Test(arguments: [Double.leastNonzeroMagnitude, 1, Double(Int64.max) * 1e7])
    func `extreme rates give a delay in range`(rate: Double) {
        var bucket = TokenBucket(rate: rate, now: 0)
        bucket.charge(1e15)
        bucket.advance(to: MonotonicTime(.seconds(1_000_000)), rate: rate)
        expectEqual((bucket.delay(until: bucket.end) > 0), (rate <= 1))
    }

    @Test func `invented client ids take bounded memory, and an account in use stays`() {
        var accounts = QuotaAccounts()
        func account(_ id: String) -> QuotaAccount {
            accounts.account(for: .producerByteRate, of: QuotaEntity(clientID: .named(id))) {
                QuotaAccount(rate: 1, now: 0)
            }
        }
        let used = account("used")
        let padding = String(repeating: "x", count: 32_000)
        for number in 0..<600 {
            _ = account("\(number)" + padding)
            #expect(account("used") === used)
        }
        #expect(accounts.count <= 2 * QuotaAccounts.generationBytes / padding.count)
    }

    @Test func `the most specific quota applies, in Kafka's order`() {
        let (user, id) = (QuotaEntity.Name.named("u"), QuotaEntity.Name.named("c"))
        let order: [(QuotaEntity.Name, QuotaEntity.Name)] = [
            (user, id), (user, .default), (user, .absent), (.default, id), (.default, .default),
            (.default, .absent), (.absent, id), (.absent, .default),
        ]
        var table = QuotaTable()
        for (rank, parts) in order.enumerated().reversed() {
            let entity = QuotaEntity(user: parts.0, clientID: parts.1)
            table.set(.producerByteRate, to: Double(rank + 1), of: entity)
            let group = QuotaEntity(
                user: parts.0 == .absent ? .absent : user,
                clientID: parts.1 == .absent ? .absent : id
            )
            expectEqual(
                table.limit(.producerByteRate, user: "u", clientID: "c"),
                QuotaTable.Limit(Double(rank + 1), sharedBy: group)
            )
        }
        // An entity hides only the quotas that it sets.
        expectNil(table.limit(.consumerByteRate, user: "u", clientID: "c"))
        table.set(.consumerByteRate, to: 9, of: QuotaEntity(clientID: .default))
        expectEqual(table.limit(.consumerByteRate, user: "u", clientID: "c")?.value, 9)
        for (entity, values) in table.all {
            for (key, _) in values.all { table.set(key, to: nil, of: entity) }
        }
        #expect(table.isEmpty)
    }

    @Test func `what could not be enforced is refused`() throws {
        for value in [0, -1, 0.5, 1e-9, 1.5, .nan, .infinity, 1e19] {
            #expect(throws: MetadataError.self) { try QuotaKey.producerByteRate.validate(value) }
        }
        try QuotaKey.requestPercentage.validate(0.5)
        #expect(throws: MetadataError.self) {
            try QuotaKey(validating: "mutation_rate")
        }
        let long = String(repeating: "x", count: QuotaEntity.maxNameBytes + 1)
        let entities: [[QuotaEntity.Component]] = [
            [], [("ip", "a.example")], [("ip", nil), ("user", "a")], [("group", "g")],
            [("user", "")], [("client-id", long)],
            [("user", "a"), ("user", nil)],
        ]
        for components in entities {
            #expect(throws: MetadataError.self) { try QuotaEntity(validating: components) }
        }
    }
}
