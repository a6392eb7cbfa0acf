import FuzzDriver

/// A key set, and the only token that is signed with one of its keys.
enum TokenSeeds {
    static let keys = #"""
        {"keys":[{"kty":"RSA","use":"sig","kid":"r","n":"6YvdeaAXqVuzVVcRhgQ7e9RlYwnNsRj8P02u1PD\#
        2F2RjB4q5g06JDBOV9L8ubAiQ4wXrK54Y98NCrRmdi4uDW3DLAsFlx2ffk_9NUUXn6pW0GYKyDwZfXJQE1OLIOiX\#
        RjE7Ql-74Pcm3pFoh0Bx24Mv-iCcv4dXa4vHTbd-Ygccgz-gjV9KiY6wVwQl6OazjXx5lyduMJbJpH8pxzblUdHm\#
        -l0KPPFlM1G1InjXhtZrzULuwSOZ0dNeqTDLePoA4rUghm1euDbEOe7KI0g1HQaLHpYitSZfdpkRqFH-r00TZ-Fw\#
        6qdrrEY9Xj32NXrSUIcy1_sSNFwme5jHZU-kBww","e":"AQAB"},{"kty":"EC","kid":"e","crv":"P-256"\#
        ,"key_ops":["verify"],"x":"64yiqU_fagZAi-Q4aimq8QMC1TPhDxH2HPlneZfRczw","y":"7qNzHA1w7VA\#
        6iYlbnZWGRCdFMWXOOGIHjvusoivbXuQ"}]}
        """#

    static let token = #"""
        eyJhbGciOiAiUlMyNTYiLCAidHlwIjogIkpXVCIsICJraWQiOiAiciJ9.eyJpc3MiOiAiaXNzdWVyIiwgImF1ZCI\#
        6IFsia2Fma2EiXSwgInN1YiI6ICJhbGljZSIsICJuYmYiOiAxLCAiZXhwIjogMjAwMH0.WDKfLdVAUx9jj1K0KpQ\#
        z7TQE6vLphGtxicgR-jd0YPRvGzWRErQlVM_VU7mj0WQbp1VLb2Ngc0HcE0L49XqBFCvgwJmSqLT8NqAkrxojZhg\#
        Ak77gQqwXZovcWHlqqc2o7IlxSAWC2IW4POb5hRUvH234N9ow47nLuzE4NzSY_zGFpTxcpaRzGq-lmxamzGi2Fux\#
        5XgBVSEo0kuyb03njH7gKdgZ4WJPJT-ARwKeTZNZ-lGQ4YUg1g9wIVBIQZ3d27C11UECU8tTGZhFpu7ca3aDKKQT\#
        uHCNora2vj4UYRDaY4c0A96GO__hrlbe4xrac9_l3P5gyXlfLYhYQihNqSw
        """#

    private static let provider = #"""
        {"issuer":"https://issuer","authorization_endpoint":"https://issuer/auth?p=1",\#
        "token_endpoint":"https://[::1]:8443/token","jwks_uri":"https://issuer/keys",\#
        "token_endpoint_auth_methods_supported":["client_secret_post"]}
        """#

    static func all() -> [FuzzProgram.Seed] {
        [
            ("token", [0] + token.utf8), ("keys", [1] + keys.utf8),
            ("header-ps256", [2] + #"{"alg":"PS256","kid":"r"}"#.utf8),
            ("header-es256", [2] + #"{"alg":"ES256","kid":"e"}"#.utf8),
            (
                "claims",
                [3] + #"{"iss":"issuer","aud":["kafka"],"sub":"alice","nbf":1,"exp":2000}"#.utf8
            ),
            (
                "groups",
                [4] + "groups\n".utf8
                    + #"{"groups":["b","caf\u00e9"],"_claim_names":{"roles":"src1"}}"#.utf8
            ),
            ("groups-path", [4] + "realm.roles\n".utf8 + #"{"realm":{"roles":"a"}}"#.utf8),
            ("provider", [5] + provider.utf8),
        ]
    }
}
