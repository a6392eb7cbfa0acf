import KafkaProtocol
import TestSupport
import Testing

@testable import KafkaClient

struct RequeueProgressTests {
    private let partition = TopicPartition(topic: "dlq", partition: 0)

    @Test func `letters that were sent alone survive a commit, and move the position`() throws {
        var progress = RequeueProgress(of: partition, in: 10..<100, nil)
        for offset: Int64 in [40, 11, 10] { progress = try unwrap(progress.adding(offset)) }
        #expect(progress.commit == (12, "sent:28"))
        let read = RequeueProgress(of: partition, in: 20..<100, progress.commit)
        expectEqual((19..<100).filter(read.isDone), [19, 40])
    }

    @Test func `a letter is refused once the metadata is full`() {
        let full = "sent:" + [String](repeating: "2", count: 2_046).joined(separator: ",")
        let progress = RequeueProgress(of: partition, in: 0..<10_000, (0, full))
        expectEqual(progress.commit.metadata, full)
        expectNil(progress.adding(9_000))
    }

    @Test(arguments: [
        "other", "sent:", "sent:-1", "sent:x,1", "sent:9223372036854775807", "sent:95",
    ])
    func `foreign metadata marks no letter`(metadata: String) {
        let progress = RequeueProgress(of: partition, in: 0..<100, (5, metadata))
        #expect(progress.commit == (5, ""))
    }

    @Test func `a position beyond the end is of an earlier topic`() {
        expectEqual(RequeueProgress(of: partition, in: 0..<3, (5, "sent:1")).rest, 0..<3)
    }
}
