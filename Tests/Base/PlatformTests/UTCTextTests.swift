import Platform
import TestSupport
import Testing

struct UTCTextTests {
    @Test(
        arguments: [
            (0, "1970-01-01T00:00:00", "000"), (951_786_123_007, "2000-02-29T01:02:03", "007"),
            (.max, "292278994-08-17T07:12:55", "807"),
        ] as [(Int64, String, String)]
    )
    func `every field is padded`(milliseconds: Int64, time: String, fraction: String) {
        expectEqual(UTCText.iso8601(milliseconds: milliseconds), "\(time)Z")
        expectEqual(
            UTCText.iso8601(milliseconds: milliseconds, withFraction: true),
            "\(time).\(fraction)Z"
        )
    }
}
