import Admin
import Bytes
import FuzzDriver
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform
import Security

@testable import HTTPProxy
@testable import NodeClient

enum ProxySeeds {
    static func all() -> [FuzzProgram.Seed] {
        let texts = [bodies, documents, heads].enumerated().flatMap { mode, seeds in
            seeds.map { (name: $0.key, bytes: [UInt8(mode)] + Array($0.value.utf8)) }
        }
        return texts + calls.map { (name: $0.key, bytes: [3] + $0.value.array) }
    }

    private static var bodies: KeyValuePairs<String, String> {
        let receipt = Receipt(leader: 2, member: HeadChecks.topicID, partition: 1, offset: 77)
        return [
            "produce-binary":
                #"{"records":[{"key":"aw==","value":"dg==","partition":1},{"value":null}]}"#,
            "produce-json":
                #"{"records": [{"key": {"n": "\u00fc"}, "value": [1.5e3, {"a": [true]}]}]}"#,
            "produce-schemas":
                #"{"key_schema_id":7,"value_schema":"\"int\"","records":[{"key":1,"value":2}]}"#,
            "produce-v3": #"""
            {"partition_id":0,"headers":[{"name":"h","value":"dg=="}],"timestamp":"2026-01-31T12:00:00.5+01:00",
            "key":{"type":"STRING","data":"k"},"value":{"type":"AVRO","schema":"\"int\"","data":1}}
            """#,
            "produce-v3-version":
                #"{"value":{"subject_name_strategy":"RECORD_NAME","schema_version":2,"data":{}}}"#,
            "receive": #"{"topic":"jobs","format":"json","max_records":10,"timeout":30000}"#,
            "acknowledge": #"{"receipts":["\#(receipt.text)"],"type":"accept"}"#,
            "consumer": #"""
            {"name":"a-1","format":"avro","auto.offset.reset":"earliest","auto.commit.enable":false,
            "fetch.min.bytes":-1,"consumer.request.timeout.ms":"500"}
            """#,
        ]
    }

    private static var documents: KeyValuePairs<String, String> {
        let depth = RequestJSON.maxDepth
        return [
            "json-values": #" { "a" : [ -0.5E+2 , 0 , true , false , null ] , "b c" : { } } "#,
            "json-string": #""a \" \\ \/ \b\f\n\r\t \u0000 \u00fc \ud83d\ude00 ü€😀""#,
            "json-open-choices": "\u{feff}" + #"{"a":"\ud800","a":1e999,"\u0000":0}"#,
            "json-deepest": String(repeating: "[", count: depth)
                + String(repeating: "]", count: depth),
        ]
    }

    private static var heads: KeyValuePairs<String, String> {
        [
            "route-produce": "POST /v3/clusters/c/topics/t/records",
            "route-consumer": "GET /consumers/g/instances/i/records",
            "media-types": "text/html, application/vnd.kafka.jsonschema.v2+json; q=0.9",
            "event-id": "\(HeadChecks.topicID).0.zz.1y2p0ij32e8e6.5",
        ]
    }

    private static var calls: KeyValuePairs<String, ByteSlice> {
        let identity = ClientIdentity(
            principal: Principal(user: "alice"),
            groups: [Principal(group: "staff")],
            host: "10.0.0.1",
            listener: ""
        )
        let (caller, frame) = (NodeCaller(identity, at: .http), ByteSlice([0, 1, 0, 12]))
        var request = AdminRequest(method: "GET", path: "", host: "proxy:8082")
        (request.segments, request.query) = (["consumers", "g"], [("timeout", "5")])
        (request.accept, request.body) = ("*/*", Array("{}".utf8))
        let part = LongCallPart(
            id: 9,
            kind: .request(service: 1, timeout: 5),
            offset: 0,
            isLast: true,
            bytes: frame
        )
        return [
            "call-part": part.encoded(),
            "call-request": RemoteRequest(
                connection: 3,
                caller: caller,
                quotaTimeout: 7,
                frame: frame
            )
            .encoded(),
            "call-outcome": SessionOutcome.response(frame).encoded(),
            "call-caller": caller.encoded(),
            "call-http": ForwardedHTTP(caller: caller, request: request).encoded(),
            "call-http-response": ForwardedHTTP.response.encode(ProxyError.noMemory.response()),
        ]
    }
}
