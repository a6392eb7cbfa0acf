import Bytes
import HTTP
import TestSupport
import Testing

@testable import S3

struct MSKSignerTests {
    private let time: Int64 = 1_369_353_600_000

    private func credentials(token: String? = nil) throws -> Credentials {
        try #require(
            Credentials(
                id: "AKIAIOSFODNN7EXAMPLE",
                secret: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
                token: token
            )
        )
    }

    /// The example of "Authenticating Requests: Using Query Parameters" in S3's API reference.
    @Test func `a URL is signed as AWS documents`() throws {
        let url = RequestSigner(region: "us-east-1").presign(
            try unwrap(HTTPURL("https://examplebucket.s3.amazonaws.com/test.txt")),
            parameters: [:],
            seconds: 86_400,
            payloadHash: RequestSigner.unsignedPayload,
            credentials: try credentials(),
            atMilliseconds: time
        )
        expectTrue(
            url.query.hasSuffix("=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404")
        )
    }

    /// The signatures are botocore's, with which AWS's own library makes these tokens.
    @Test(arguments: [
        ("", "545071c84147d82b554986d95b4f4ded9c5c6c451a67ea660f66103ae4b9f844"),
        ("a+b/c=", "8abfb31037f5d5ed2a7e58674bc170c86199a50e69031143ce312df547303fc7"),
    ])
    func `a token is the signed URL of the action Connect`(
        session: String,
        signature: String
    ) throws {
        let token = MSKSigner.token(
            region: "eu-west-1",
            credentials: try credentials(token: session),
            atMilliseconds: time
        )
        let url = String(
            decoding: try unwrap(Base64.url.decode(Array(token.utf8))),
            as: UTF8.self
        )
        expectTrue(
            url.hasPrefix("https://kafka.eu-west-1.amazonaws.com/?Action=kafka-cluster%3AConnect&")
        )
        expectTrue(url.hasSuffix("&X-Amz-Signature=\(signature)&User-Agent=chronik"))
    }

    @Test func `a broker's name says its region`() {
        let hosts = [
            "b-1.shop.abc123.c2.kafka.eu-west-1.amazonaws.com",
            "boot-abc.c1.kafka-serverless.us-east-2.amazonaws.com",
            "b-1.shop.abc123.c2.kafka.cn-north-1.amazonaws.com.cn",
            "nlb.elb.eu-west-1.amazonaws.com", "amazonaws",
        ]
        expectEqual(
            hosts.map(MSKOptions.region),
            ["eu-west-1", "us-east-2", "cn-north-1", nil, nil]
        )
    }
}
