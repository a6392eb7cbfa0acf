import Bytes
import Cryptography
import HTTP
import TestSupport
import Testing

@testable import S3

/// The examples of "Signature Calculations for the Authorization Header" in S3's API reference.
struct `Signature Version 4` {
    private func authorization(
        _ method: HTTPRequest.Method,
        key: String = "",
        query: [String: String] = [:],
        headers: [String: String] = [:],
        body: String = ""
    ) throws -> String {
        var url = try unwrap(HTTPURL("https://examplebucket.s3.amazonaws.com:443")).appending(key)
        url.query = HTTPURL.encode(query)
        let hash = HashFunction.sha256.hash(ByteSlice(body)).hexadecimal
        var request = HTTPRequest(method, url)
        request.headers = headers
        request.headers["x-amz-content-sha256"] = hash
        let credentials = Credentials(
            id: "AKIAIOSFODNN7EXAMPLE",
            secret: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
            token: nil
        )
        RequestSigner(region: "us-east-1").sign(
            &request,
            payloadHash: hash,
            credentials: try unwrap(credentials),
            atMilliseconds: 1_369_353_600_000
        )
        return try unwrap(request.headers["authorization"])
    }

    @Test func `a ranged GET`() throws {
        try expectEqual(
            authorization(.get, key: "test.txt", headers: ["range": "bytes=0-9"]),
            "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request, "
                + "SignedHeaders=host;range;x-amz-content-sha256;x-amz-date, "
                + "Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"
        )
    }

    @Test func `a PUT of a key that needs encoding`() throws {
        let headers = [
            "date": "Fri, 24 May 2013 00:00:00 GMT", "x-amz-storage-class": "REDUCED_REDUNDANCY",
        ]
        let signed = try authorization(
            .put,
            key: "test$file.text",
            headers: headers,
            body: "Welcome to Amazon S3."
        )
        expectTrue(
            signed.hasSuffix("98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd")
        )
    }

    @Test func `a parameter without a value, and parameters in order`() throws {
        expectTrue(
            try authorization(.get, query: ["lifecycle": ""])
                .hasSuffix("fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543")
        )
        expectTrue(
            try authorization(.get, query: ["prefix": "J", "max-keys": "2"])
                .hasSuffix("34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7")
        )
    }

    @Test func `only unreserved characters stay unencoded`() {
        expectEqual(
            HTTPURL.encode(["a-b": "é +/=~@`[{", "a": "*"]),
            "a=%2A&a-b=%C3%A9%20%2B%2F%3D~%40%60%5B%7B"
        )
    }
}
