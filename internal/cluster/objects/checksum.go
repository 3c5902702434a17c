package objects

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"hash/crc64"
)

// nvmeTable is for CRC-64/NVME, the CRC-64 of Azure.
var nvmeTable = crc64.MakeTable(0x9a6c9329ac4bc9b5)

// contentMD5 returns the MD5 of data as S3 and Azure encode it.
func contentMD5(data []byte) string {
	sum := md5.Sum(data)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// contentCRC returns the CRC-32C of data as Google and S3 encode it.
func contentCRC(data []byte) string {
	sum := crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) // MakeTable computes this table only once
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, sum))
}

// contentCRC64 returns the CRC-64 of data as Azure encodes it.
func contentCRC64(data []byte) string {
	sum := crc64.Checksum(data, nvmeTable)
	return base64.StdEncoding.EncodeToString(binary.LittleEndian.AppendUint64(nil, sum))
}
